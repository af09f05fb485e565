"""The tiers stay within their budgets, by the recorded durations, and are chosen and divided by them."""

import subprocess

import pytest

from tests.support import tiers
from tests.support.changes import ROOT, changed_paths, covering
from tests.support.durations import key_of, recorded

RECORD = "make tests cheaper, or record those that are new: tools/dev test --record PATH"


@pytest.fixture
def keys(request):
    """The tests that have a record, and those of this run that have none."""
    return {*tiers.recorded_keys(), *map(key_of, request.session.items)}


def test_everyday_tier_is_within_its_budget(keys):
    assert tiers.total_s(list(filter(tiers.is_everyday, keys))) <= tiers.EVERYDAY_BUDGET_S, RECORD


def test_all_tests_are_within_their_budget(keys):
    assert tiers.total_s(keys) <= tiers.ALL_BUDGET_S, RECORD


def test_every_folder_is_tested_every_day(keys):
    folders = {str(path.parent.relative_to(ROOT)) for path in ROOT.glob("tests/**/test_*.py")}
    assert {module.rpartition("/")[0] for module, _ in filter(tiers.is_everyday, keys)} >= folders, RECORD


def test_records_are_of_modules_that_exist():
    assert [module for module in (*recorded(), *tiers.CHECKS) if not (ROOT / module).exists()] == []


def test_shards_hold_every_test_once_and_take_equally_long():
    keys = tiers.recorded_keys()
    shards = tiers.shards(keys, 3)
    assert sorted(key for shard in shards for key in shard) == sorted(keys)
    assert max(map(tiers.total_s, shards)) < 1.05 * min(map(tiers.total_s, shards))


def test_a_change_of_any_package_adds_tests():
    packages = [path.name for path in (ROOT / "dynafs").iterdir() if path.is_dir() and path.name != "__pycache__"]
    for package in packages:
        added = covering([f"dynafs/{package}/module.py"])
        assert any(module.startswith(added) for module in recorded()), package
    assert "tests/sim/" in covering(["dynafs/replica/records.py"])
    assert covering(["tests/cli/test_get.py", "tests/page/conftest.py"]) == ("tests/cli/test_get.py", "tests/page/")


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
