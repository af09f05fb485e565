"""Verifies "leftovers": chunks that a node already stores in partitions that it gains in a ring change.

They remain from an earlier ring, or were stored for another node. A pull skips every chunk that is already here, and
the former owner may be switched off afterwards. So these chunks are read first. The store quarantines a damaged one,
which is then pulled like a missing one.
"""

from collections.abc import AsyncIterator, Sequence
from dataclasses import replace

from dynafs.errors import ChunkCorrupt, ChunkMissing
from dynafs.jobs.job import Job
from dynafs.ports import Store
from dynafs.ring import leaves_per_partition
from dynafs.ring.transition import Step
from dynafs.ring.view import RingView

#: The version of the ring for which the leftovers were found intact. Durable, because after a restart all that was
#: pulled so far would look like leftovers.
VERIFIED_FACT = "leftovers_verified"
#: Chunks per page of the index.
PAGE_CHUNKS = 64


async def verify_leftovers(job: Job, store: Store, view: RingView, node: str) -> bool:
    """Read this node's chunks in the partitions that it gains, and return whether all are intact. Raises StoreError.

    If not, call it again before pulling: the Merkle trees show a quarantine only once it is committed.
    """
    gained = view.state.gains(node)
    version = b"%d" % view.version
    is_intact = True
    if not gained or store.fact(VERIFIED_FACT) == version:
        return True
    old_view = RingView(replace(view.state, step=Step.STABLE, next_ring=None))
    index_of = {partition: number for number, partition in enumerate(gained)}
    done = 0
    job.progress.begin("kept chunks", len(gained))
    async for chunk_id in _chunks_in(store, view, gained):
        reached = max(index_of[view.partition_of(chunk_id)], done)
        job.progress.advance(reached - done)
        done = reached
        if node in old_view.owners(chunk_id):
            continue
        await job.step()
        try:
            await store.read_chunk(chunk_id)
        except ChunkCorrupt:
            is_intact = False
        except ChunkMissing:
            continue  # Removed since the page was read.
    job.progress.end()
    if is_intact:
        await store.put_fact(VERIFIED_FACT, version)
    return is_intact


async def _chunks_in(store: Store, view: RingView, partitions: Sequence[int]) -> AsyncIterator[bytes]:
    """Yield the ids of the local chunks in some partitions, which are in ascending order."""
    wanted = set(partitions)
    after = b""
    for partition in partitions:
        # A leaf is the first two bytes of an id.
        first_leaf = partition * leaves_per_partition(view.partition_count)
        after = max(after, first_leaf.to_bytes(2) + bytes(2))
        while view.partition_of(after) == partition:
            page = await store.scan_chunks(after, PAGE_CHUNKS)
            for chunk in page:
                if view.partition_of(chunk.chunk_id) in wanted:
                    yield chunk.chunk_id
            if len(page) < PAGE_CHUNKS:
                return
            after = page[-1].chunk_id
