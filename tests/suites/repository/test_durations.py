"""Which tests run every day, how durations are recorded, and how shards follow from them."""

import subprocess
import sys

import pytest

from tests.support import tiers
from tests.support.changes import ROOT, changed_paths, covering
from tests.support.durations import updated_s


def test_exceeded_budget_is_reported(monkeypatch):
    monkeypatch.setattr(tiers, "EVERYDAY_BUDGET_S", 1)
    monkeypatch.setattr(tiers, "CI_BUDGET_S", 1e9)
    (line,) = tiers.exceeded_budgets(tiers.recorded_keys())
    assert line.startswith("the everyday tests are recorded with")


@pytest.mark.parametrize(
    ("recorded_s", "measured_s", "expected_s"),
    [(None, 0.3, 0.3), (1, 1.9, 1), (1, 0.6, 1), (1, 2, 2), (1, 0.5, 0.5), (0.001, 0.004, 0.001), (0, 0.5, 0.5)],
)
def test_record_changes_only_when_it_halves_or_doubles(recorded_s, measured_s, expected_s):
    assert updated_s(recorded_s, measured_s) == expected_s


def test_everyday_run_has_the_marked_tests_and_imports_no_other_module(tmp_path):
    modules = {
        "whole": "import pytest\npytestmark = pytest.mark.everyday\ndef test_a(): pass",
        "part": "import pytest\n@pytest.mark.everyday\ndef test_b(): pass\ndef test_c(): assert False",
        "other": "raise ImportError",
    }
    (tmp_path / "pytest.ini").write_text(f'[pytest]\nmarkers = everyday\npythonpath = "{ROOT}"')
    for name, text in modules.items():
        (tmp_path / f"test_{name}.py").write_text(text)
    command = [sys.executable, "-m", "pytest", "-p", "tests.conftest", "--everyday", "--collect-only", "--quiet"]
    out = subprocess.check_output(command, cwd=tmp_path, text=True)
    assert {word for word in out.split() if "::" in word} == {"test_whole.py::test_a", "test_part.py::test_b"}
    assert "budget" not in out


def test_skipping_long_tests_keeps_new_ones_and_those_of_upgrades(monkeypatch):
    records = {"tests/a/test_a.py": {"long": 60, "short": 1}, "tests/suites/upgrade/test_data_of_2.py": {"long": 60}}
    monkeypatch.setattr(tiers, "recorded", lambda: records)
    keys = [*tiers.recorded_keys(), ("tests/a/test_a.py", "new")]
    assert list(filter(tiers.is_long, keys)) == [("tests/a/test_a.py", "long")]


def test_each_long_test_that_is_kept_exists():
    ids = ["::".join(key) for key in tiers.recorded_keys()]
    assert [kept for kept in tiers.NEVER_LONG if not any(one.startswith(kept) for one in ids)] == []


def test_shards_hold_every_test_once_and_take_equally_long():
    keys = tiers.recorded_keys()
    shards = tiers.shards(keys, 3)
    assert sorted(key for shard in shards for key in shard) == sorted(keys)
    assert max(map(tiers.total_s, shards)) < 1.05 * min(map(tiers.total_s, shards))


def test_a_change_of_any_package_adds_tests():
    packages = [path.relative_to(ROOT) for path in ROOT.glob("dynafs/**/__init__.py")]
    modules = [str(path.relative_to(ROOT)) for path in ROOT.glob("tests/**/test_*.py")]
    for package in packages:
        added = covering([str(package)])
        assert any(module.startswith(added) for module in modules), package
    assert covering(["tests/cli/test_get.py", "tests/http/page/conftest.py"]) == (
        "tests/cli/test_get.py",
        "tests/http/page/",
    )


@pytest.mark.parametrize(
    "package", ["cluster/replica", "core/causality", "admin/ring_changes", "local/peers", "cluster/jobs", "core/wire"]
)
def test_a_change_of_a_simulated_package_adds_the_simulator(package):
    assert "tests/sim/" in covering([f"dynafs/{package}/module.py"])


def test_a_change_adds_its_own_folder_and_the_suites_that_use_it():
    added = covering(["dynafs/local/storage/index/merkle.py"])
    assert {"tests/local/storage/", "tests/suites/recovery/test_checkpoints.py"} <= set(added)
    assert not "tests/local/peers/test_strangers.py".startswith(added)


def test_folders_of_tests_mirror_those_of_the_product():
    folders = {path.parent.relative_to(ROOT / "tests").parts[:2] for path in ROOT.glob("tests/**/test_*.py")}
    assert [one for one in folders if one[0] != "suites" and not ROOT.joinpath("dynafs", *one).is_dir()] == []


@pytest.mark.parametrize("path", ["pyproject.toml", "tests/conftest.py", "tests/support/ports.py"])
def test_a_change_of_a_shared_file_adds_all_tests(path):
    assert covering(["README.md", path]) == ("tests/",)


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
