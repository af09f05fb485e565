"""Taking and listing checkpoints of an index."""

import asyncio

from dynafs.client import DynafsClient
from tests.support.stored_files import WAIT_S_MAX


def checkpoints(data):
    return sorted(data.glob("checkpoints/2*"))


async def take_checkpoint(cluster) -> str:
    """Run the job and return its error."""
    async with DynafsClient(cluster.url("n1")) as client, asyncio.timeout(WAIT_S_MAX):
        await client.act_on_job("checkpoint", "start")
        while (job := await client.job("checkpoint")).state != "idle":
            await asyncio.sleep(0.02)
    return job.last_error
