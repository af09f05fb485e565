"""Which tests `tools/dev test` leaves to `--all`, and which ones must run in the same process."""

import pytest

#: Folders and files whose tests start processes, a browser or earlier releases, or run many seeds.
SLOW_PATHS = (
    "tests/attach/", "tests/cli/", "tests/cluster/", "tests/compatibility/", "tests/migration/", "tests/mirror/",
    "tests/model/", "tests/page/", "tests/recovery/", "tests/upgrade/",
    "tests/repository/test_checks.py", "tests/repository/test_dependencies.py", "tests/repository/test_wheel.py",
    "tests/sim/test_planted_bugs.py", "tests/sim/test_random_plans.py", "tests/sim/test_sweep.py",
)  # fmt: skip


def is_slow(item: pytest.Item) -> bool:
    """Contract tests run every day for the default kind of bucket only."""
    parameters = item.callspec.params if hasattr(item, "callspec") else {}
    is_other_kind = item.nodeid.startswith("tests/contract/") and parameters.get("kind", "strong") != "strong"
    return is_other_kind or item.nodeid.startswith(SLOW_PATHS)


def group_of(item: pytest.Item) -> str:
    """Return the name of the tests that share nodes or a browser with this one; empty if it may run anywhere."""
    if item.nodeid.startswith("tests/page/"):
        return "console"
    return "" if item.nodeid.startswith("tests/sim/") else item.nodeid.partition("::")[0]
