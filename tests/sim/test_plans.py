"""Random plans stay within what quorums promise."""

from dynafs.sim.plan import draw_plan


def test_no_write_is_confirmed_by_one_disk_in_a_plan_that_destroys_one() -> None:
    plans = [draw_plan(seed) for seed in range(60)]
    single = [plan for plan in plans if any(step.w == 1 for steps in plan.clients for step in steps)]
    assert single
    assert not {fault.kind for plan in single for fault in plan.faults} & {"lost_disk", "restored_disk", "lost_log"}
