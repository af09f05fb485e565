"""Steps for tests on the simulated nodes of `versioned_world`."""

import asyncio

from dynafs.core.ring import file_hash
from dynafs.sim.checks.history import History
from dynafs.sim.scenarios.coded_stage import Obstacle
from dynafs.sim.scenarios.stage import Stage


def stage_of(bucket):
    return Stage(bucket.world, History())


def block(bucket, kind, *receivers):
    """Fail one kind of request to these nodes, or to all, until the result is lifted."""
    names = receivers or bucket.world.names
    return Obstacle(stage_of(bucket), "fails", lambda node, request: node in names and isinstance(request, kind))


def resume_ring(bucket):
    for node in bucket.world.nodes.values():
        node.services.jobs["ring"].resume()


async def renew_ring(services):
    """Raise the version of the ring, as each step of a change does."""
    await services.consensus.propose(services.consensus.state.renewed())


async def record_of(bucket, write, key):
    """Return a record when a write has reached all its owners."""
    await write
    await asyncio.sleep(1)
    owner = bucket.world.owners(file_hash(key))[0]
    return bucket.world.nodes[owner].store.read_record(key)


async def run_job(job):
    """Let a paused job run once."""
    job.run_now()
    await asyncio.sleep(5)
    job.pause()


async def expired_references(collector, first_checks_s):
    """Run a collector's check of {reference: time of its first check}, without the scan that would follow."""
    return await collector._checks.check(first_checks_s, may_expire=True)
