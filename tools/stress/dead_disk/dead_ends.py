"""Clusters that have no room or no zone to spare when a node dies. They must end up storing files."""

import asyncio
import re
import shutil

from tools.stress.dead_disk.files import PLAIN, Files
from tools.stress.dead_disk.sites import Nodes, Site
from tools.stress.progress import check
from tools.stress.stage import MIB, Stage

#: The operator is quicker than the rebuild.
NEVER_S = 3600.0
ZONES = {"n1": "a", "n2": "a", "n3": "b", "n4": "c", "n5": "c"}


async def full_disks(stage: Stage) -> None:
    """Four disks of 120 MiB with 4+2 are 80 % full. One dies and is made to leave; then all files are deleted."""
    site = Nodes(stage, 4, NEVER_S)
    for name in site.names:
        stage.mount(site.cluster.data(name), "-t", "tmpfs", "-o", "size=120m,mode=700", "dynafs-test")

    def fullest() -> float:
        return max(one.used / one.total for one in map(shutil.disk_usage, map(site.cluster.data, site.names[:3])))

    async with site.running(is_coded=True):
        files = Files(site)
        await asyncio.to_thread(files.fill, 0)
        while fullest() < 0.8:
            await asyncio.to_thread(files.put, PLAIN, f"f{len(files.held)}", 2 * MIB)
        site.avoided = {"n4"}
        await site.lose("n4")
        await site.dynafs("ring stage leave n4")
        code, output = await site.try_dynafs("ring commit --yes")
        check(f"the plan is refused: {output}", code and "--force" in output)
        await site.dynafs("ring commit --yes --force")
        await site.until_said("waits for room")
        await site.show("full")
        for bucket, key, _ in list(files.held):
            await asyncio.to_thread(files.delete, bucket, key)

        async def is_emptied() -> bool:
            return fullest() < 0.4

        await site.until("the disks are emptied", is_emptied)
        await _stores_files_without(site, files, "n4")


async def dead_zone(stage: Stage, *, is_helped: bool) -> None:
    """Five nodes in three zones have 4+2. The only node of one zone dies, and is made to leave or rebuilt around."""
    site = Nodes(stage, len(ZONES), NEVER_S if is_helped else 5.0)
    member = re.compile(r'(node = "(\w+)"\naddress = .*\nzone = ).*')
    for config in site.cluster.configs.values():
        config.write_text(member.sub(lambda found: f'{found[1]}"{ZONES[found[2]]}"', config.read_text()))
    async with site.running(is_coded=True):
        files = Files(site)
        await asyncio.to_thread(files.fill, 20)
        site.avoided = {"n3"}
        await site.lose("n3")
        if not is_helped:
            await site.until_said("has been rebuilt")
            await site.until_whole()
            await site.show("rebuilt")
        await site.dynafs("ring stage leave n3")
        await site.dynafs("ring commit --yes")
        await _stores_files_without(site, files, "n3")


async def _stores_files_without(site: Site, files: Files, name: str) -> None:
    site.names = [one for one in site.names if one != name]
    await site.until_healthy()
    await asyncio.to_thread(files.put, PLAIN, "new", 16 * MIB)
    await site.until_whole()
    await site.show("left")
    await files.verify(f"without {name}")
