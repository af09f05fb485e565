"""An operator who reclaims space, and the transfers that must survive it."""

import asyncio
from collections.abc import Awaitable, Callable, Iterator
from contextlib import closing, contextmanager, suppress

from dynafs.api.operating.reclaim import Reclaim
from dynafs.core.files import Version
from dynafs.errors import ChunkMissing, ChunkUnavailable, DynafsError
from dynafs.services import Services
from dynafs.sim.checks.history import History
from dynafs.sim.client import SimClient, Target
from dynafs.sim.environment.world import World
from dynafs.sim.errors import PromiseBroken
from dynafs.sim.plan import Plan

POLL_S = 0.5


async def reclaim(client: SimClient, node: str) -> Reclaim:
    """Do what `dynafs space reclaim` does."""
    found = await client.ask(node, lambda services: services.reclaims.ask(starts=True))
    while found.is_running:
        await asyncio.sleep(POLL_S)
        found = await client.ask(node, lambda services: services.reclaims.ask(starts=False))
    return found


async def keep_reclaiming(world: World, history: History, until_s: float) -> None:
    """Start a reclaim on each node whenever its last one has ended, and count how they end."""
    while world.loop.time() < until_s:
        for name in world.running:
            if not (reclaimer := world.nodes[name].services.reclaimer).is_running:
                if (last := reclaimer.report()).unconfirmed or last.freed_bytes:
                    history.count("reclaim refused" if last.unconfirmed else "reclaim freed")
                reclaimer.start()
        await asyncio.sleep(4 * POLL_S)


async def reclaim_during(world: World, history: History, plan: Plan) -> None:
    """Keep reclaiming until the grace of what a plan deletes last is half over."""
    last_s = max((step.at_s for steps in plan.clients for step in steps), default=0.0)
    await keep_reclaiming(world, history, last_s + world.healing.collection_grace_s / 2)


@contextmanager
def keeps_its_chunks(transfer: str) -> Iterator[None]:
    """The checker `transfers`: one that has begun may fail for nodes that are away, not for a chunk that is gone."""
    try:
        yield
    except ChunkUnavailable as error:
        if set(error.failures.values()) <= {ChunkMissing.code}:
            raise PromiseBroken("transfers", f"a {transfer} in flight has lost a chunk: {error.failures}") from error
        raise


async def download_slowly(
    client: SimClient, history: History, node: str, target: Target, wait: Callable[[], Awaitable[object]]
) -> bool:
    """Download a file with a wait after the first piece; return whether all of it arrived."""

    async def work(services: Services) -> tuple[Version, bytes]:
        version = await services.gateway.newest(target.file)
        body = b""
        download = await services.gateway.open(target.file, version, [(0, version.size_bytes)])
        with closing(download), keeps_its_chunks("download"):
            async for piece in download.pieces():
                if not body:
                    await wait()
                body += piece.data
        return version, body

    with may_fail():
        version, body = await client.ask(node, work)
        origin = version.metadata.get("origin", version.metadata["value"])
        if len(body) != version.size_bytes or not history.is_part(body, 0, origin, version.size_bytes):
            raise PromiseBroken("bytes", f"{node} returned {len(body)} wrong bytes of {target.name}")
        history.count("slow download done")
        return True
    return False


@contextmanager
def may_fail() -> Iterator[None]:
    """Ignore the errors that a client may get, but not a broken promise."""
    try:
        with suppress(TimeoutError):
            yield
    except PromiseBroken:
        raise
    except DynafsError:
        pass
