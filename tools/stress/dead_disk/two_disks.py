"""A machine with two disks needs both for every request, also in the minute after one of them is replaced."""

from dynafs.client import DynafsClient
from tools.stress.dead_disk.outage import REBUILD_AFTER_S
from tools.stress.dead_disk.sites import Box
from tools.stress.stage import Stage

FILES = {f"file-{number}": b"%d" % number * (1 if number % 2 else 100_000) for number in range(8)}


async def two_disks(stage: Stage) -> None:
    """Read until that works again. The site compares the status with the failures meanwhile."""
    site = Box(stage, REBUILD_AFTER_S, disks=2)
    # A read through the replaced node itself can give a file a new stamp, which ends its failures early.
    survivor = DynafsClient(site.node_urls["box-2"], site.token, is_ring_aware=False)
    async with site.running(is_coded=False), survivor as client:
        for path, contents in FILES.items():
            await client.put("files", path, contents)
        await site.lose("box-1")
        await site.replace("box-1")

        async def is_readable() -> bool:
            return {path: await client.get("files", path) for path in FILES} == FILES

        await site.until("every file can be read", is_readable)
        await site.until_healthy()
