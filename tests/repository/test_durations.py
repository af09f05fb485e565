"""How durations are recorded, and how tiers and shards follow from them."""

import subprocess

import pytest

from tests.sim.mutants import finds
from tests.support import tiers
from tests.support.changes import ROOT, changed_paths, covering
from tests.support.durations import updated_s


def test_exceeded_budget_is_reported(monkeypatch):
    monkeypatch.setattr(tiers, "EVERYDAY_BUDGET_S", 1)
    monkeypatch.setattr(tiers, "ALL_BUDGET_S", 1e9)
    (line,) = tiers.exceeded_budgets()
    assert line.startswith("the everyday tests are recorded with")


@pytest.mark.parametrize(
    ("recorded_s", "measured_s", "expected_s"),
    [(None, 0.3, 0.3), (1, 1.9, 1), (1, 0.6, 1), (1, 2, 2), (1, 0.5, 0.5), (0.001, 0.004, 0.001), (0, 0.5, 0.5)],
)
def test_record_changes_only_when_it_halves_or_doubles(recorded_s, measured_s, expected_s):
    assert updated_s(recorded_s, measured_s) == expected_s


def test_every_folder_is_tested_every_day():
    def folders(keys):
        return {module.rpartition("/")[0] for module, _ in keys}

    assert folders(filter(tiers.is_everyday, tiers.recorded_keys())) == folders(tiers.recorded_keys())
    assert tiers.is_everyday(("tests/new/test_new.py", "test_without_a_record"))


def test_checks_are_modules_that_exist():
    assert [module for module in tiers.CHECKS if not (ROOT / module).exists()] == []


def test_shards_hold_every_test_once_and_take_equally_long():
    keys = tiers.recorded_keys()
    shards = tiers.shards(keys, 3)
    assert sorted(key for shard in shards for key in shard) == sorted(keys)
    assert max(map(tiers.total_s, shards)) < 1.05 * min(map(tiers.total_s, shards))


def test_a_change_of_any_package_adds_tests():
    packages = [path.name for path in (ROOT / "dynafs").iterdir() if path.is_dir() and path.name != "__pycache__"]
    modules = [str(path.relative_to(ROOT)) for path in ROOT.glob("tests/**/test_*.py")]
    for package in packages:
        added = covering([f"dynafs/{package}/module.py"])
        assert any(module.startswith(added) for module in modules), package
    assert covering(["tests/cli/test_get.py", "tests/page/conftest.py"]) == ("tests/cli/test_get.py", "tests/page/")


@pytest.mark.parametrize("package", ["replica", "causality", "admin", "peers", "jobs", "wire"])
def test_a_change_of_a_simulated_package_adds_the_simulator(package):
    assert "tests/sim/" in covering([f"dynafs/{package}/module.py"])


def test_everyday_tier_would_notice_most_planted_bugs_in_the_real_code():
    everyday = " ".join(name for module, name in filter(tiers.is_everyday, tiers.recorded_keys()) if "/sim/" in module)
    noticed = [f"[{one.run_name}]" in everyday for one in finds.recorded().values()]
    assert sum(noticed) > len(noticed) / 2
    assert tiers.PLANTED_TEST not in everyday


def test_changes_are_those_since_the_branch_left_main(tmp_path):
    def commit(name):
        (tmp_path / name).touch()
        git("add", name)
        git("-c", "user.name=test", "-c", "user.email=test@example.com", "commit", "--message", name)

    def git(*arguments):
        subprocess.run(["git", *arguments], cwd=tmp_path, capture_output=True, check=True)

    git("init", "--initial-branch", "main")
    commit("first")
    git("branch", "work")
    commit("later on main")
    git("switch", "work")
    commit("committed")
    (tmp_path / "first").write_text("edited")
    (tmp_path / "new").touch()
    assert sorted(changed_paths(tmp_path)) == ["committed", "first", "new"]
