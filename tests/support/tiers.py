"""In which order and on which shard tests run, and whether a tier fits its budget. All follow from their durations."""

import math
from collections import defaultdict

from tests.support.durations import SHARED, recorded

#: Seconds of one core, for the whole of each tier. On two cores, the everyday run has 3 minutes and CI has 45, less
#: what it takes to install, to check types and to collect the tests.
EVERYDAY_BUDGET_S, CI_BUDGET_S = 240.0, 3650.0
#: Of each property.
EXAMPLES, EVERYDAY_EXAMPLES = 100, 25
#: What a test without a record counts as. It is below LONG_S, so that new tests always run.
UNRECORDED_S = 1.0
#: --skip-long leaves out the tests that are recorded with this much, a tenth of them with most of the time.
LONG_S = 1.5
#: It keeps the tests whose ids begin like these: the data of every release, the rolling upgrade from the last one, and
#: the main tests of losses in crashes, accidents and imports.
NEVER_LONG = (
    "tests/suites/compatibility/",
    "tests/suites/upgrade/test_data_of_",
    "tests/suites/upgrade/test_mixed_cluster.py",
    "tests/suites/upgrade/test_restart_checks.py::test_command_of_1_2_rolls",
    "tests/suites/upgrade/test_trash_upgrade.py",
    "tests/suites/cluster/test_kills.py",
    "tests/suites/minio_import/test_last_copy.py",
    "tests/suites/minio_import/test_only_copy.py::test_accident_to_the_volume_deletes_nothing[served",
    "tests/suites/minio_import/test_real_volumes.py::test_killed_import",
    "tests/suites/minio_import/test_real_volumes.py::test_swap_there_and_back",
    "tests/suites/repository/test_accidents.py::test_undone_slips",
)


def duration_s(key):
    """Return what a test is expected to cost. key: (module, name)."""
    module, name = key
    return recorded().get(module, {}).get(name, UNRECORDED_S)


def is_long(key):
    return duration_s(key) >= LONG_S and not "::".join(key).startswith(NEVER_LONG)


def total_s(keys):
    """Return what tests cost together, with the fixtures that their modules share."""
    modules = {module for module, _ in keys}
    shared_s = [recorded().get(module, {}).get(SHARED, 0.0) for module in modules]
    # Unlike `sum`, the same in any order, so that all machines divide the shards alike.
    return math.fsum((*map(duration_s, keys), *shared_s))


def recorded_keys():
    return [(module, name) for module, tests in recorded().items() for name in tests if name != SHARED]


def exceeded_budgets(everyday_keys):
    """Return a line for each tier whose records exceed its budget. That fails no run, because the records also
    measure the machine that took them."""
    totals = (
        ("the everyday tests", total_s(everyday_keys), EVERYDAY_BUDGET_S),
        ("the tests of --skip-long", total_s([key for key in recorded_keys() if not is_long(key)]), CI_BUDGET_S),
    )
    return [
        f"{name} are recorded with {cost_s:.0f} s, above their budget of {budget_s:.0f} s: make tests cheaper"
        for name, cost_s, budget_s in totals
        if cost_s > budget_s
    ]


def group_of(key):
    """Return the name of the tests that share nodes or a browser with this one; empty if it may run anywhere."""
    module, _ = key
    if module.startswith("tests/http/page/"):
        return "console"
    return "" if module.startswith("tests/sim/") else module


def longest_first(keys):
    """Return the groups of tests that must run in one process, each in the given order, the longest group first."""
    groups = defaultdict(list)
    for key in keys:
        groups[group_of(key) or key].append(key)
    return sorted(groups.values(), key=lambda group: (-total_s(group), min(group)))


def shards(keys, count):
    """Return the tests of each of several machines, so that all take about equally long."""
    found, loads_s = [[] for _ in range(count)], [0.0] * count
    for group in longest_first(keys):
        least = loads_s.index(min(loads_s))
        found[least] += group
        loads_s[least] += total_s(group)
    return found
