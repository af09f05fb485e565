"""The simulator finds every planted bug. `test_scenarios.py` requires that the same runs pass without it."""

import pytest

from dynafs.sim.plan import draw_plan
from dynafs.sim.run import run_plan
from dynafs.sim.scenarios import run_scenario
from dynafs.sim.shrink import Shrinker
from dynafs.sim.sweep import Workload
from tests.sim.mutants import PLANTS, planted
from tests.sim.mutants.finds import recorded

FINDS = recorded()


@pytest.mark.parametrize("name", PLANTS)
def test_planted_bug_is_found(name: str) -> None:
    """By the checker that `mutants/finds.toml` names, so a plant that merely crashes does not pass for found."""
    known = FINDS[name]
    outcome = known.run(known.seed, name)
    advice = f"a change to the order of messages can outdate a seed; renew it: tools/dev sim --record --plant {name}"
    assert (outcome.checker, bool(outcome.failure)) == (known.checker, True), advice


def test_missing_copies_are_noticed_before_repair_makes_them() -> None:
    with planted("chunks-not-pulled"):
        assert run_scenario("power-cut-in-every-step-of-raising-copies", 1).checker == "copies"


def test_failing_plan_is_made_smaller() -> None:
    """The smaller plan still fails, and has less of everything."""
    name = "stamp-not-raised"
    with planted(name):
        # A bug that needs a fault to show survives few cuts, and sixty runs of a whole plan take ten minutes.
        plans = sorted((one for one in map(draw_plan, range(200)) if not one.faults), key=lambda one: sum(one.size))
        plan, checker = next((one, outcome.checker) for one in plans if (outcome := run_plan(one)).failure)
        smaller = Shrinker(lambda one: run_plan(one).checker == checker, runs_max=60).shrink(plan)
        assert run_plan(smaller).checker == checker
    assert sum(smaller.size) < sum(plan.size) / 2
    assert not run_plan(smaller).failure


@pytest.mark.parametrize("workload", [one for one in Workload if one.has_plans])
def test_shrunk_plan_of_any_workload_can_run(workload):
    plan = next(one for one in map(workload.draw, range(50)) if one.options.nodes > 4)
    assert not run_plan(Shrinker(lambda _: True).shrink(plan)).failure


@pytest.mark.everyday
def test_every_planted_bug_is_recorded() -> None:
    """tools/dev sim --record --plant NAME --scenario NAME writes the line."""
    assert {name for name, one in FINDS.items() if one.seed is not None and one.checker} == set(PLANTS)
