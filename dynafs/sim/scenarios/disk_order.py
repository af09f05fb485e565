"""Refills read their sources in the order of the disk, and miss nothing when that order changes."""

import asyncio
from functools import partial
from itertools import pairwise
from typing import Any

from dynafs.core.wire.messages.chunks import LocateChunks, ReadChunk
from dynafs.core.wire.messages.message import Message
from dynafs.core.wire.messages.references import FindReferences
from dynafs.local.storage.disk import ChunkPlace
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.scenarios.coded_stage import POLL_S, Obstacle, set_code
from dynafs.sim.scenarios.stage import LARGE, Stage, expect, resume_jobs, scenario, stop_jobs, until
from dynafs.sim.scenarios.transfers import OTHER_HEALERS

#: Chunks that are fetched as they are found.
DIRECT = 8
#: Most pieces are queued, and the queue is sorted on the disk.
QUEUED = WorldOptions(zones="abc", partitions=8, caps={"PAGE_CHUNKS": DIRECT, "BATCH_ROWS": 24})
#: A read is near the one before it within this distance: the chunks of an upload overtake each other.
NEAR_BYTES = 8192


def _pieces(stage: Stage, node: str) -> set[bytes]:
    return set(stage.world.nodes[node].platter.index.tables["chunks"])


async def _lose_disk(stage: Stage) -> set[bytes]:
    """Write files, and start n3 with an empty disk; return the pieces that it had."""
    for number in range(6):
        expect(await stage.put("n1", f"f{number}", f"v{number}", LARGE), "a write fails with all nodes up")
    await asyncio.sleep(1.0)
    pieces = _pieces(stage, "n3")
    stage.world.kill("n3")
    stage.world.nodes["n3"].replace_disk()
    stage.world.start("n3")
    stop_jobs(stage, *OTHER_HEALERS, "compaction", "fragments")
    if stage.world.ring_state.has_used_code:
        # A fill starts over when the ring gets a new version.
        await asyncio.sleep(5.0)
        stage.world.nodes["n3"].services.jobs["fragments"].resume()
    return pieces


async def _expect_refill(stage: Stage, pieces: set[bytes], job: str) -> None:
    """Expect all pieces back after the run of a job that fetches the first one."""
    await until(lambda: _pieces(stage, "n3"), POLL_S)
    status = stage.world.nodes["n3"].services.jobs[job].status
    begun = status.begun
    await until(lambda: status.runs + status.failures >= begun, POLL_S)
    missing = pieces - _pieces(stage, "n3")
    expect(not missing, f"the refill has ended without {len(missing)} of {len(pieces)} pieces")
    resume_jobs(stage)


async def _expect_few_seeks(stage: Stage, job: str) -> None:
    pieces = await _lose_disk(stage)
    reads: dict[str, list[ChunkPlace]] = {}

    def watch(call: Any, node: str, request: Message, *body: Any, **options: Any) -> Any:
        if isinstance(request, ReadChunk) and (place := stage.world.nodes[node].platter.index.chunk(request.chunk_id)):
            reads.setdefault(node, []).append(place)
        return call(node, request, *body, **options)

    cluster: Any = stage.world.nodes["n3"].services.cluster
    cluster.call = partial(watch, cluster.call)
    await _expect_refill(stage, pieces, job)
    for node in ("n1", "n2"):
        places = reads.get(node, [])
        seeks = sum(a.segment != b.segment or abs(a.offset - b.offset) > NEAR_BYTES for a, b in pairwise(places))
        expect(len(pieces) / 5 < len(places) <= len(pieces), f"{node} sends {len(places)} of {len(pieces)} pieces")
        chunks = len(places) // (2 if job == "fragments" else 1)
        expect(seeks < chunks / 2, f"{node} seeks {seeks} times for {chunks} chunks")


@scenario(QUEUED, faults=("lost_disk",))
async def copies_are_refilled_in_disk_order(stage: Stage) -> None:
    """Both sources send a part, in runs of neighbours."""
    await _expect_few_seeks(stage, "refill")


@scenario(QUEUED, faults=("lost_disk",))
async def fragments_are_refilled_in_disk_order(stage: Stage) -> None:
    """The order of one holder suits the other, too."""
    await set_code(stage)
    await _expect_few_seeks(stage, "fragments")


@scenario(QUEUED, faults=("lost_disk",))
async def sources_of_a_refill_tell_no_positions(stage: Stage) -> None:
    """As those of an older version."""
    pieces = await _lose_disk(stage)
    Obstacle(stage, "fails", lambda _, request: isinstance(request, LocateChunks))
    await _expect_refill(stage, pieces, "refill")


@scenario(QUEUED, faults=("lost_disk",))
async def sources_change_under_a_queued_refill(stage: Stage) -> None:
    """n2 moves all its chunks after they were located. n1 dies with runs that n2 has skipped."""
    pieces = await _lose_disk(stage)
    store = stage.world.nodes["n2"].store

    def is_queued_read(source: str, node: str, request: Message) -> bool:
        return node == source and isinstance(request, FindReferences) and len(_pieces(stage, "n3")) >= DIRECT

    first, second = (Obstacle(stage, "holds", partial(is_queued_read, node)) for node in ("n1", "n2"))
    await first.met()
    await second.met()
    for segment in store.segment_sizes():
        await store.close_segment(segment)
        await store.move_chunks(sorted(pieces), segment)
        await store.remove_segment(segment)
    second.lift()
    await asyncio.sleep(2.0)
    stage.world.kill("n1")
    first.lift()
    await _expect_refill(stage, pieces, "refill")


@scenario(QUEUED, faults=("lost_disk",))
async def run_of_queued_fragments_fails(stage: Stage) -> None:
    """The same fill makes them after its second listing."""
    await set_code(stage)
    pieces = await _lose_disk(stage)
    failed: list[Message] = []

    def is_one_queued_run(_node: str, request: Message) -> bool:
        if failed or not isinstance(request, FindReferences) or len(_pieces(stage, "n3")) < 2 * DIRECT:
            return False
        failed.append(request)
        return True

    await Obstacle(stage, "fails", is_one_queued_run).met()
    await _expect_refill(stage, pieces, "fragments")
