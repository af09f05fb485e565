"""The bytes that a return moves when little has changed."""

import asyncio

from dynafs.core.ring.fragments import is_codable
from tools.stress.dead_disk.files import PLAIN, Files
from tools.stress.dead_disk.sites import Nodes
from tools.stress.dead_disk.traffic import Traffic
from tools.stress.progress import check
from tools.stress.stage import MIB, Stage

#: {size: files}; one in CHANGE_STEP of each is overwritten.
FILES = {MIB: 200, 100_000: 200, 20_000: 400}
CHANGE_STEP = 100
SHARE_MAX = 0.05
#: While a holder is down and has not been rebuilt, large chunks are written as whole copies. Its return moves them
#: twice: handoff delivers its copy, and conversion sends the fragments.
FALLBACK_BYTES = sum(size * (count // CHANGE_STEP) for size, count in FILES.items() if is_codable(size))
#: Agreeing on the ring costs about 8 MB with 1024 partitions, however little is stored. That would hide the rest here.
PARTITIONS = 64


async def differences(stage: Stage, *, is_coded: bool, is_rebuilt: bool) -> None:
    """A node returns after 1 % of the data has changed. All that the nodes send is under 5 % of what it holds,
    apart from one copy of the chunks that could not be coded without it."""
    site = Nodes(stage, 4, 5.0 if is_rebuilt else 3600.0)
    for config in site.cluster.configs.values():
        config.write_text(config.read_text().replace("[cluster]\n", f"[cluster]\npartitions = {PARTITIONS}\n"))
    async with site.running(is_coded=is_coded):
        files = Files(site)
        name = files.rng.choice(site.names)

        def write(step: int) -> None:
            for size_bytes, count in FILES.items():
                for number in range(0, count, step):
                    files.put(PLAIN, f"{size_bytes}/{number}", size_bytes)

        await asyncio.to_thread(files.fill, 0)
        await asyncio.to_thread(write, 1)
        await site.until_whole()
        held_bytes = next(one.bytes for one in (await site.status()).disks if one.nodes == [name])
        site.avoided = {name}
        await site.lose(name)
        await site.until_said("has been rebuilt" if is_rebuilt else "it is out")
        await asyncio.to_thread(write, CHANGE_STEP)
        async with Traffic(site.peer_ports).counting() as traffic:
            await site.bring_back(name)
            await site.until_healthy()
            # The nodes that stood in for it now give up their replicas and fragments.
            before = await site.stored_bytes()

            async def is_tidy() -> bool:
                return await site.stored_bytes() < 4.4 * held_bytes

            await site.until(f"the surplus of {before - 4 * held_bytes} bytes is gone", is_tidy)
            await site.until_healthy()
        await site.until_whole()
        share = traffic.bytes / held_bytes
        fallback_bytes = FALLBACK_BYTES if is_coded and not is_rebuilt else 0
        share_max = SHARE_MAX + fallback_bytes / held_bytes
        text = f"{name} held {held_bytes} bytes; its return moved {traffic.bytes}, or {share:.1%}"
        check(f"{text} (the limit is {share_max:.1%})", share < share_max)
        await files.verify("after the return")
