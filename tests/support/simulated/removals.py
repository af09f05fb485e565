"""Hints and single runs of jobs, for tests of what simulated nodes may remove."""

import asyncio

from dynafs.local.ports.rows import Hint
from tests.support.versioned_world import name_of

KEY = name_of("file").key
UPLOAD = b"u" * 16
ALONE = {"nodes": 1, "n": 1, "r": 1, "w": 1}


async def run(job):
    job.run_now()
    await asyncio.sleep(5)
    job.pause()


async def with_hints(bucket, holder, targets):
    """Write the file, and give one node its record with hints. Return that node."""
    world = bucket.world
    await bucket.put("file")
    await asyncio.sleep(1)
    record = world.nodes[targets[0]].store.read_record(KEY)
    node = world.nodes[holder]
    for target in targets:
        await node.store.put_record(KEY, record, Hint(target, KEY, since_ms=node.services.clock.wall_ms()))
    return node
