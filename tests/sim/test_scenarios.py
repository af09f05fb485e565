"""Scenarios hold, and so do the runs that find planted bugs, and the plans that once broke a promise."""

from pathlib import Path

import msgspec
import pytest

from dynafs.sim.plan import Plan
from dynafs.sim.run import run_plan
from dynafs.sim.scenarios import SCENARIOS, run_scenario
from tests.sim.mutants.finds import recorded

#: Those that `test_scenario_holds` does not run already.
FINDING_RUNS = {one.run_name: one for one in recorded().values() if one.run_name not in SCENARIOS}
REGRESSIONS = sorted((Path(__file__).parent / "regressions").glob("*.json"))
#: Scenarios that simulate the hours in which much data moves, or none.
LONG = frozenset({
    "nearly-full-cluster-grows", "disks-replaced-one-after-the-other", "idle-cluster-writes-nothing",
    "idle-cluster-misses-a-member", "month-of-short-days",
})  # fmt: skip
EVERYDAY = {line for line in Path(__file__).with_name("everyday.txt").read_text().splitlines() if line[:1] != "#"}


def case(name: str, scenario: str | None):
    return pytest.param(name, marks=[pytest.mark.everyday] if scenario in EVERYDAY else [])


@pytest.mark.everyday
def test_everyday_scenarios_exist_and_would_notice_a_third_of_the_planted_bugs() -> None:
    assert EVERYDAY.difference(SCENARIOS) == set()
    noticed = [one.scenario in EVERYDAY for one in recorded().values()]
    assert sum(noticed) > len(noticed) / 3


@pytest.mark.parametrize("name", [case(name, name) for name in SCENARIOS])
def test_scenario_holds(name: str, effort: int) -> None:
    """The script and all checkers pass."""
    for seed in range(1 if name in LONG else effort):
        outcome = run_scenario(name, seed)
        assert not outcome.failure, f"tools/dev sim --scenario {name} --seed {seed} --trace: {outcome.failure}"


@pytest.mark.parametrize("name", [case(name, one.scenario) for name, one in FINDING_RUNS.items()])
def test_finding_run_holds_without_its_bug(name: str) -> None:
    """Otherwise the find proves nothing. This is also the test that fails if the bug gets into the real code."""
    known = FINDING_RUNS[name]
    outcome = known.run(known.seed, None)
    assert not outcome.failure, f"{known.command} --trace: {outcome.failure}"


@pytest.mark.parametrize("path", REGRESSIONS, ids=lambda path: path.stem)
def test_regression_stays_fixed(path: Path) -> None:
    """A shrunk plan that once broke a promise passes."""
    outcome = run_plan(msgspec.json.decode(path.read_bytes(), type=Plan))
    assert not outcome.failure, f"tools/dev sim --plan {path} --trace: {outcome.failure}"
