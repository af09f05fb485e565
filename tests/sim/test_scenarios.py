"""Scenarios, random plans, regressions, and planted bugs."""

from pathlib import Path

import msgspec
import pytest

from dynafs.sim.plan import Plan, draw_plan
from dynafs.sim.run import run_plan
from dynafs.sim.scenarios import SCENARIOS, run_scenario
from dynafs.sim.shrink import Shrinker
from dynafs.sim.sweep import sweep
from dynafs.sim.versions.plan import draw_versioned_plan
from tests.sim.mutants import PLANTS, planted
from tests.sim.mutants.finds import Find, find, recorded

REGRESSIONS = sorted((Path(__file__).parent / "regressions").glob("*.json"))
#: Scenarios that simulate the hours in which much data moves.
LONG = frozenset({"nearly-full-cluster-grows", "disks-replaced-one-after-the-other"})


@pytest.mark.parametrize("name", SCENARIOS)
def test_scenario_holds(name: str, effort: int) -> None:
    """The script and all checkers pass."""
    for seed in range(1 if name in LONG else effort):
        outcome = run_scenario(name, seed)
        assert not outcome.failure, f"tools/dev sim --scenario {name} --seed {seed} --trace: {outcome.failure}"


@pytest.mark.timeout(900)
def test_random_plans_hold(effort: int) -> None:
    """A few seeds pass; `tools/dev sim --seeds 2000` runs more."""
    found = sweep(range(8 * effort))
    assert found.failed is None, f"tools/dev sim --seed {found.failed[0]} --trace: {found.failed[1].failure}"
    assert found.seeds == 8 * effort
    print(f"{found.speed:.0f} virtual seconds a second on each core")


def test_versioned_plan_holds_and_gets_work_done() -> None:
    """`tools/dev sim --versions --seeds 1000` runs more."""
    outcome = run_plan(draw_versioned_plan(17))
    assert not outcome.failure, f"tools/dev sim --versions --seed 17 --trace: {outcome.failure}"
    assert {"switch done", "put done", "purge done", "purge version_locked", "get id done"} <= set(outcome.counts)


@pytest.mark.parametrize("path", REGRESSIONS, ids=lambda path: path.stem)
def test_regression_stays_fixed(path: Path) -> None:
    """A shrunk plan that once broke a promise passes."""
    outcome = run_plan(msgspec.json.decode(path.read_bytes(), type=Plan))
    assert not outcome.failure, f"tools/dev sim --plan {path} --trace: {outcome.failure}"


@pytest.mark.timeout(300)
@pytest.mark.parametrize("name", PLANTS)
def test_planted_bug_is_found(name: str) -> None:
    """By the checker that `mutants/finds.toml` names, so a plant that merely crashes does not pass for found."""
    assert find(name, recorded().get(name, Find())), f"tools/dev sim --record --plant {name}"


def test_missing_copies_are_noticed_before_repair_makes_them() -> None:
    with planted("chunks-not-pulled"):
        assert run_scenario("power-cut-in-every-step-of-raising-copies", 1).checker == "copies"


def test_failing_plan_is_made_smaller() -> None:
    """The smaller plan still fails, and has less of everything."""
    name = "stamp-not-raised"
    with planted(name):
        # A bug that needs a fault to show survives few cuts, and sixty runs of a whole plan take ten minutes.
        plans = (one for one in map(draw_plan, range(200)) if not one.faults)
        plan, checker = next((one, outcome.checker) for one in plans if (outcome := run_plan(one)).failure)
        smaller = Shrinker(lambda one: run_plan(one).checker == checker, runs_max=60).shrink(plan)
        assert run_plan(smaller).checker == checker
    assert sum(smaller.size) < sum(plan.size) / 2
    assert not run_plan(smaller).failure
