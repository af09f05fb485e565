"""A disk dies under load, and nobody acts."""

import asyncio

from tests.support.event_receiver import EventReceiver
from tools.stress.dead_disk.files import Files
from tools.stress.dead_disk.ordinary_work import OrdinaryWork
from tools.stress.dead_disk.sites import Box, Site
from tools.stress.progress import check, print_step

#: Long enough for the ordinary work to be done before.
REBUILD_AFTER_S = 30.0


async def outage(site: Site, *, is_coded: bool, is_replaced: bool = False) -> None:
    """Lose a node, work without it, lose another one after the rebuild, and bring both back."""
    async with EventReceiver() as hook, site.running(is_coded=is_coded):
        files = Files(site)
        work, (dead, second) = OrdinaryWork(site, files, hook), files.rng.sample(site.names, 2)
        can_rebuild = len(site.names) > 3
        # On a shared port, a client cannot keep away from a node that dies.
        broken_max = 2 * isinstance(site, Box)
        await site.dynafs(f"target set hook {hook.url} --status")
        await asyncio.to_thread(files.fill, 40)
        await work.prepare()

        print_step(f"losing {dead}")
        site.avoided = {dead}
        async with files.load("until it is out", broken_max):
            await site.lose(dead)
            await site.show("just lost")
            await site.until_said("it is out")
        if can_rebuild:
            await site.until_said("will be rebuilt")
        await work.copy_and_free()
        await work.change_settings()
        await site.show("out")
        await _until_told(site, hook, "degraded", dead)
        if can_rebuild:
            async with files.load("during the rebuild"):
                await site.until_said("has been rebuilt")
                await _until_told(site, hook, "warning", "has been rebuilt")
            await site.until_whole()
            await site.show("rebuilt")
            await _lose_another(site, files, second, broken_max)
        else:
            await site.until_said("cannot be rebuilt")
            await files.verify("with two nodes")

        async with files.load("during the return", broken_max):
            await (site.replace(dead) if is_replaced and isinstance(site, Box) else site.bring_back(dead))
            await asyncio.sleep(5)
            await site.show("returning")
            await site.until_healthy()
        await _verify_return(site, files, work, dead)
        await _until_told(site, hook, "healthy", "")


async def _lose_another(site: Site, files: Files, name: str, broken_max: int) -> None:
    print_step(f"losing {name}, too")
    site.avoided.add(name)
    async with files.load("while a second node is lost", broken_max):
        await site.lose(name)
        await asyncio.sleep(8)
    await site.show("two lost")
    await files.verify("without two nodes")
    await site.bring_back(name)


async def _verify_return(site: Site, files: Files, work: OrdinaryWork, name: str) -> None:
    site.avoided = set(site.names) - {name}
    await site.until_whole()
    await site.show("returned")
    await files.verify("after the return")
    await work.verify("after the return")
    async with site.client() as client:
        share = next(one.partitions for one in (await client.ring_status()).nodes if one.node == name)
    check(f"{name} owns {share} partitions again", share)


async def _until_told(site: Site, hook: EventReceiver, verdict: str, text: str) -> None:
    async def is_told() -> bool:
        told = [body for body in hook.bodies if body.get("event") == "status.changed"]
        (site.stage.path / "webhook.txt").write_text("\n\n".join(body["text"] for body in told))
        recent = told[-1:] if verdict == "healthy" else told
        return any(body["verdict"] == verdict and text in body["text"] for body in recent)

    await site.until(f"the webhook is told: {verdict} {text}", is_told)
