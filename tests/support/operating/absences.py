"""Short time limits for members that are down."""

from tests.support.waiting import until

AT_ONCE = {"out_after_s": 0.5, "rebuild_after_s": 0.5}


async def let_limits_pass(cluster):
    """Wait for runs of the job that acts on `AT_ONCE`. They are a tenth of it apart, and add up to twice as long."""
    job = cluster.nodes["n1"].services.jobs["absences"]
    runs = job.status.runs + 20
    await until(lambda: job.status.runs > runs)
