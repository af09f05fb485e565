"""Verifies "leftovers": chunks that a node already stores in partitions that it gains in a ring change.

They remain from an earlier ring, or were stored for another node. A pull skips every chunk that is already here, and
the former owner may be switched off afterwards. So these chunks are read first. The store quarantines a damaged one,
which is then pulled like a missing one.
"""

from collections.abc import AsyncIterator, Sequence
from dataclasses import replace

from dynafs.cluster.jobs.job import Job
from dynafs.core.ring import leaves_per_partition
from dynafs.core.ring.transition import Step
from dynafs.core.ring.view import RingView
from dynafs.errors import ChunkCorrupt, ChunkMissing
from dynafs.local.ports import Store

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
    # This is the placement as it was before the ring change.
    old_view = RingView(replace(view.state, step=Step.STABLE, next_ring=None))
    index_of = {partition: number for number, partition in enumerate(gained)}
    done = 0
    job.progress.begin("kept chunks", len(gained))
    async for chunk_id in _chunks_in(store, view, gained):
        # Progress is counted in partitions.
        reached = max(index_of[view.partition_of(chunk_id)], done)
        job.progress.advance(reached - done)
        done = reached
        # With erasure coding, a node can gain fragments in a partition of which it already owns other fragments or
        # whole copies. Those are no leftovers: this change does not make the node their owner.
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
    """Yield the ids of the local chunks in some partitions, which are in ascending order.

    Each partition is a contiguous range of ids, so one cursor (`after`) moves forward through all of them. A page may
    reach into later partitions. Their chunks are yielded at once, so the cursor never goes back.
    """
    wanted = set(partitions)
    after = b""
    for partition in partitions:
        # The first two bytes of an id are the number of its Merkle tree leaf, so the first leaf gives the start of the
        # partition. It is padded with two zeros, because `partition_of` reads four bytes.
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
