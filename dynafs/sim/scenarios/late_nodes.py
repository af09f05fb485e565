"""A node stops answering at one step of a request, which goes on without it only if that loses nothing."""

import asyncio
from collections.abc import Awaitable
from dataclasses import replace

from dynafs.core.files import BucketPolicy, FileName
from dynafs.core.wire.messages.chunks import ReadChunk
from dynafs.core.wire.messages.listings import ListRecords, ReadRows
from dynafs.core.wire.messages.message import Message
from dynafs.core.wire.messages.records import ReadRecord, StoreRecord
from dynafs.core.wire.messages.references import ConfirmReferences
from dynafs.objects.gateway import Attributes, CopySource, Write
from dynafs.sim.client import Target
from dynafs.sim.environment.network import NetworkConditions
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.failing.prompt import BOUND_S
from dynafs.sim.scenarios.coded_stage import Obstacle, nodes_with, put_coded, stored_file
from dynafs.sim.scenarios.stage import LARGE, SMALL, Stage, expect, scenario

LAN = WorldOptions(zones="abc", partitions=8, network=NetworkConditions(delay_s=0.001, jitter_s=0.0005))


async def _expect_prompt(request: Awaitable[object], obstacle: Obstacle) -> None:
    task = asyncio.ensure_future(request)
    done, _ = await asyncio.wait([task], timeout=BOUND_S)
    obstacle.lift()
    expect(await task, "the request fails")
    expect(done, "the request waits for one node")


async def _put_without(stage: Stage, missing: str) -> None:
    lost = Obstacle(stage, "fails", lambda node, one: node == missing and isinstance(one, StoreRecord))
    expect(await stage.put("n3", "f", "v"), "a write fails with two owners")
    lost.lift()


@scenario(LAN)
async def owner_stops_after_its_digest(stage: Stage) -> None:
    """A read gets the newer record from the third owner."""
    await _put_without(stage, "n1")
    asked: list[str] = []

    def is_first_source(node: str, request: Message) -> bool:
        if node == "n1" or request != ReadRecord(FileName("demo", "f").key, whole=True):
            return False
        asked.append(node)
        return node == asked[0]

    await _expect_prompt(stage.get("n1", "f"), Obstacle(stage, "holds", is_first_source))


@scenario(LAN)
async def owner_stops_after_its_page(stage: Stage) -> None:
    """A listing reads the object that the owner has left out."""
    await _put_without(stage, "n2")
    unheard = Obstacle(stage, "holds", lambda node, one: node == "n3" and isinstance(one, ListRecords))
    hung = Obstacle(stage, "holds", lambda node, one: node == "n2" and isinstance(one, ReadRows))
    await _expect_prompt(stage.client.list("n1", "demo"), hung)
    unheard.lift()


@scenario(replace(LAN, nodes=4, zones="abcd"))
async def holder_of_two_fragments_stops(stage: Stage) -> None:
    """A read that has waited for one of them does not ask for the other."""
    await put_coded(stage, LARGE)
    hung = Obstacle(stage, "holds", lambda node, one: node == "n3" and isinstance(one, ReadChunk))

    async def decode(node: str, chunk_id: bytes) -> None:
        await stage.client.ask(node, lambda at: at.chunks.stripes.decode(chunk_id, []))

    reads = [decode(node, chunk_id) for node in ("n1", "n2", "n4") for chunk_id in stored_file(stage, "f")[1]]
    await _expect_prompt(asyncio.gather(*reads), hung)


@scenario(LAN)
async def holder_is_late_for_a_copy(stage: Stage) -> None:
    """The holder has no reference of the copy yet, so the chunks are stored again."""
    await put_coded(stage)
    hung = Obstacle(stage, "holds", lambda node, one: node == "n3" and isinstance(one, ConfirmReferences))
    source = CopySource(FileName("demo", "f"))
    await stage.client.ask("n1", lambda at: at.gateway.copy(source, Write(FileName("demo", "g")), Attributes()))
    expect(nodes_with(stage, "copies"), "a copy counts on a holder that has not confirmed it")
    hung.lift()


@scenario(LAN)
async def late_node_has_the_only_record(stage: Stage) -> None:
    """The listing of an available bucket with W = 1 waits for it."""
    await stage.client.ask("n1", lambda at: at.buckets.make("one", BucketPolicy(r=1, w=1, consistency="available")))
    lost = Obstacle(stage, "fails", lambda node, one: node != "n3" and isinstance(one, StoreRecord))
    expect(await stage.client.put("n3", Target("one", "f"), "v", SMALL), "a write fails with W = 1")
    lost.lift()
    hung = Obstacle(stage, "holds", lambda node, one: node == "n3" and isinstance(one, ListRecords))
    stage.world.loop.call_later(2 * BOUND_S, hung.lift)
    page = await stage.client.ask("n1", lambda at: at.gateway.list("one", "", "", b"", 5))
    expect(page.files, "a listing misses an acknowledged write")
