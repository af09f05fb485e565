"""Which tests `tools/dev test` runs, in which order and on which shard. Most of it follows from their durations.

A test's value is counted by what it alone covers. Every quick test runs every day. Of a slower one, the quickest case
does, since its other cases repeat most of it. Every folder gets some time for its quickest tests, so that each
package and each API is tested. A test without a record runs until it has one.

A simulator run is worth the planted bugs that it finds, since it would fail if one of them got into the code. The runs
with a bug planted test only the simulator, and are left to the full tier.
"""

import math
from collections import Counter, defaultdict
from functools import cache

from tests.support.durations import SHARED, recorded

#: Seconds of one core, for the whole of each tier. CI has 32 minutes on two cores, less 90 s to install and to lint.
#: The everyday run has 4 minutes, of which mypy and the collection of tests can take one and a half.
EVERYDAY_BUDGET_S, ALL_BUDGET_S = 300.0, 3660.0
#: What a test without a record counts as.
UNRECORDED_S = 2.0
QUICK_S, QUICKEST_CASE_S = 0.1, 0.14
#: The least that a folder gets, and one within it: splitting a package must not multiply its time.
FOLDER_S, SUBFOLDER_S = 3.0, 0.5
#: What a simulator run may cost for each planted bug that it finds.
FIND_S = 0.5
#: Each case of this module is a test of its own.
SCENARIOS = "tests/sim/test_scenarios.py"
PLANTED_TEST = "test_planted_bug_is_found["
#: Modules that check the repository as lint does, and so always run.
CHECKS = (
    "tests/test_tidy.py",
    "tests/compatibility/test_surface.py",
    "tests/http/test_call_counts.py",
    "tests/repository/test_documentation.py",
    "tests/repository/test_durations.py",
    "tests/repository/test_manual.py",
)


def duration_s(key):
    """Return what a test is expected to cost. key: (module, name)."""
    module, name = key
    return recorded().get(module, {}).get(name, UNRECORDED_S)


def total_s(keys):
    """Return what tests cost together, with the fixtures that their modules share."""
    modules = {module for module, _ in keys}
    shared_s = [recorded().get(module, {}).get(SHARED, 0.0) for module in modules]
    # Unlike `sum`, the same in any order, so that all machines divide the shards alike.
    return math.fsum((*map(duration_s, keys), *shared_s))


def recorded_keys():
    return [(module, name) for module, tests in recorded().items() for name in tests if name != SHARED]


def exceeded_budgets():
    """Return a line for each tier whose records exceed its budget. That fails no run, because the records also
    measure the machine that took them."""
    keys = recorded_keys()
    totals = (
        ("the everyday tests", total_s(list(filter(is_everyday, keys))), EVERYDAY_BUDGET_S),
        ("all tests", total_s(keys), ALL_BUDGET_S),
    )
    return [
        f"{name} are recorded with {cost_s:.0f} s, above their budget of {budget_s:.0f} s: make tests cheaper"
        for name, cost_s, budget_s in totals
        if cost_s > budget_s
    ]


def is_everyday(key):
    module, name = key
    if name.startswith(PLANTED_TEST):
        return False
    return module in CHECKS or name not in recorded().get(module, {}) or key in _everyday()


@cache
def _everyday():
    chosen, folders = _quick_finding_runs(), defaultdict(list)
    for module in recorded():
        keys = [(module, name) for name in recorded()[module] if name != SHARED]
        folders[module.rpartition("/")[0]] += keys
        chosen |= _worth_running(keys)
    for folder, keys in folders.items():
        taken, least_s = chosen.intersection(keys), FOLDER_S if folder.count("/") < 2 else SUBFOLDER_S
        for key in sorted(_quickest_cases(keys), key=lambda key: (total_s([key]), key)):
            if total_s(taken) >= least_s:
                break
            taken.add(key)
        chosen |= taken
    return chosen


def _quick_finding_runs():
    # This imports the whole simulator, which a run of a few tests should not wait for.
    from tests.sim.mutants import finds  # noqa: PLC0415

    bugs = Counter(one.run_name for one in finds.recorded().values())
    runs = {(SCENARIOS, name): name.partition("[")[2].removesuffix("]") for name in recorded().get(SCENARIOS, {})}
    return {key for key, run in runs.items() if run in bugs and duration_s(key) <= FIND_S * bugs[run]}


def _worth_running(keys):
    """Return the everyday tests of a module; none if they are too few for its shared fixtures."""
    found = {key for key in keys if duration_s(key) <= QUICK_S}
    found |= {key for key in _quickest_cases(keys) if duration_s(key) <= QUICKEST_CASE_S}
    return found if total_s(found) <= QUICKEST_CASE_S * len(found) else set()


def _quickest_cases(keys):
    cases = defaultdict(list)
    for module, name in keys:
        cases[module, name if module == SCENARIOS else name.partition("[")[0]].append((module, name))
    return [min(some, key=lambda key: (duration_s(key), key)) for some in cases.values()]


def group_of(key):
    """Return the name of the tests that share nodes or a browser with this one; empty if it may run anywhere."""
    module, _ = key
    if module.startswith("tests/page/"):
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
