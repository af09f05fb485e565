"""Which tests `tools/dev test` leaves to `--all`, and which ones must run in the same process."""

import pytest

#: Beginnings of the ids of slow tests.
SLOW_PATHS = (
    # Processes, a browser or earlier releases.
    "tests/attach/", "tests/cli/", "tests/cluster/", "tests/compatibility/", "tests/migration/", "tests/mirror/",
    "tests/page/", "tests/recovery/", "tests/upgrade/", "tests/http/test_connection_limits.py",
    "tests/repository/test_checks.py", "tests/repository/test_dependencies.py", "tests/repository/test_wheel.py",
    "tests/sim/test_planting.py", "tests/sim/test_sweep.py", "tests/machine/", "tests/oidc/",
    "tests/client/test_encrypted_files.py::test_earlier_release",
    # Real nodes that wait for jobs, gossip or timeouts. Scenarios cover these packages every day.
    "tests/healing/", "tests/membership/", "tests/operations/", "tests/rebalance/", "tests/http/test_maintenance.py",
    "tests/http/test_slow_clients.py",
    # Many seeds or examples, and the suite of fsspec.
    "tests/model/", "tests/sim/test_planted_bugs.py", "tests/sim/test_random_plans.py",
    "tests/catalog/test_listing_model.py", "tests/filesystem/test_abstract.py", "tests/s3/test_service_model.py",
    "tests/s3/test_tampering.py", "tests/http/test_plain_writes.py::test_pieces_do_not_change",
    "tests/wire/test_sizes.py::test_any_message_and_evidence",
)  # fmt: skip


def is_slow(item: pytest.Item) -> bool:
    """Contract tests run every day for the default kind of bucket only."""
    parameters = item.callspec.params if hasattr(item, "callspec") else {}
    is_other_kind = item.nodeid.startswith("tests/contract/") and parameters.get("kind", "strong") != "strong"
    has_other_store = not {"minio_server", "garage_server"}.isdisjoint(getattr(item, "fixturenames", ()))
    return is_other_kind or has_other_store or item.nodeid.startswith(SLOW_PATHS)


def group_of(item: pytest.Item) -> str:
    """Return the name of the tests that share nodes or a browser with this one; empty if it may run anywhere."""
    if item.nodeid.startswith("tests/page/"):
        return "console"
    return "" if item.nodeid.startswith("tests/sim/") else item.nodeid.partition("::")[0]
