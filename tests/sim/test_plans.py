"""Random plans stay within what quorums promise."""

from dynafs.sim.plan import draw_plan


def test_no_write_is_confirmed_by_one_disk_in_a_plan_that_destroys_one() -> None:
    plans = [draw_plan(seed) for seed in range(60)]
    single = [plan for plan in plans if any(step.w == 1 for steps in plan.clients for step in steps)]
    assert single
    assert not {fault.kind for plan in single for fault in plan.faults} & {"lost_disk", "restored_disk", "lost_log"}


def test_plans_raise_n_with_conditional_writes() -> None:
    plans = [draw_plan(seed, raises_n=True) for seed in range(60)]
    raises = {(plan.options.n, max(change.copies for change in plan.changes)) for plan in plans}
    assert raises == {(1, 2), (1, 3), (2, 3), (3, 4), (3, 5)}
    assert sum(any(step.is_swap for steps in plan.clients for step in steps) for plan in plans) > 55
    assert any(change.copies for seed in range(20) for change in draw_plan(seed).changes)
