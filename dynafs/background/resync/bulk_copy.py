"""Bulk copy: a node streams the records of some partitions, each from one of its sources.

A "source" is a peer that has a partition, and its "share" is the part of the records that it sends. Partitions consist
of Merkle tree leaves, by which a request selects records.

Nothing relies on the copy: refills and ring changes compare trees afterwards, and fetch what has failed or changed.

If all sources have all these partitions, each sends a range of keys, so that every record is read once and arrives
where the index is still empty. Otherwise they share the partitions.
"""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from dynafs.background.anti_entropy.tree_comparison import TreeReader
from dynafs.background.resync.record_stream import SCANNED_SHARE_MIN, OnReply, RecordStream, leaf_bits
from dynafs.cluster.jobs.job import Job
from dynafs.cluster.jobs.tasks import gather_bounded
from dynafs.core.ring import LEAF_COUNT, leaves_per_partition
from dynafs.core.wire.messages.records import PulledRecords
from dynafs.core.wire.messages.trees import LEAVES_MAX
from dynafs.errors import DynafsError, RingChanged

#: Peers that send records at the same time.
SOURCES_MAX = 3


class _Share(NamedTuple):
    """The records that one source sends.

    leaves: a bit map of the leaves to send.
    after, last: only keys with `after < key <= last` are sent. None means no upper limit.
    spares: the sources that take over after a failure, in order.
    """

    node: str
    leaves: bytes
    after: bytes = b""
    last: bytes | None = None
    spares: tuple[str, ...] = ()


class BulkCopy:
    """One copy, on behalf of a job. Failures are noted there."""

    def __init__(self, job: Job, stream: RecordStream, trees: TreeReader, on_reply: OnReply | None = None) -> None:
        """Prepare a copy.

        on_reply: as in `RecordStream.copy`. It may raise RingChanged, which ends the copy.
        """
        self._job = job
        self._stream = stream
        self._trees = trees
        self._on_reply = on_reply

    async def run(self, sources: Mapping[int, Sequence[str]], partition_count: int) -> None:
        """Copy {partition: the nodes that have it}."""
        span = leaves_per_partition(partition_count)
        leaves_of: dict[str, list[int]] = {}
        for partition, nodes in sources.items():
            leaves = range(partition * span, (partition + 1) * span)
            source = nodes[partition % len(nodes)]
            leaves_of.setdefault(source, []).extend(leaves)
        samples = await gather_bounded((self._sample(node, leaves) for node, leaves in leaves_of.items()), SOURCES_MAX)
        estimated_records = sum(count for _, count in samples)
        self._job.progress.begin("records", max(estimated_records, 1))
        keys = sorted(key for sampled_keys, _ in samples for key in sampled_keys)
        shares = [_Share(node, leaf_bits(leaves)) for node, leaves in leaves_of.items()]
        # Ranges of keys work only if so much is wanted that the sources scan their indexes in key order.
        is_scanned = len(sources) * span >= SCANNED_SHARE_MIN * LEAF_COUNT
        are_interchangeable = all(leaves_of.keys() <= set(nodes) for nodes in sources.values())
        if keys and is_scanned and are_interchangeable:
            shares = _by_keys(shares, keys)
        await gather_bounded(map(self._copy, shares), SOURCES_MAX)

    async def _sample(self, node: str, leaves: list[int]) -> tuple[list[bytes], float]:
        """Return a peer's keys in a few of these leaves, and about how many are in all: hashes spread them evenly."""
        sample = leaves[:LEAVES_MAX]
        try:
            entries = await self._trees.read("records", node, sample)
        except DynafsError as error:
            self._job.note(error)
            return [], 0.0
        keys = [key for rows in entries.values() for key in rows]
        return keys, len(keys) * len(leaves) / len(sample)

    async def _copy(self, share: _Share) -> None:
        """Copy a share, and resume at a spare after an error. A missing range of keys would make every leaf differ."""
        # A reply is reported before it is merged, so a spare resumes from the position of the reply before it.
        merged = share.after
        received = share.after

        async def on_reply(node: str, reply: PulledRecords) -> None:
            nonlocal merged, received
            merged = received
            received = reply.after or received
            if self._on_reply is not None:
                await self._on_reply(node, reply)

        for node in (share.node, *share.spares):
            try:
                await self._stream.copy(node, share.leaves, self._job, on_reply, merged, share.last)
            except RingChanged:
                raise
            except DynafsError as error:
                self._job.note(error)
                received = merged
            else:
                return


def _by_keys(shares: Sequence[_Share], sample: Sequence[bytes]) -> list[_Share]:
    """Divide the same work by ranges of keys instead of by leaves, cutting a sorted sample of keys into equal parts."""
    bits = sum(int.from_bytes(share.leaves, "little") for share in shares)
    leaves = bits.to_bytes(LEAF_COUNT // 8, "little")
    cuts = [sample[number * len(sample) // len(shares)] for number in range(1, len(shares))]
    ranges = zip(shares, [b"", *cuts], [*cuts, None], strict=True)
    nodes = [share.node for share in shares]
    key_shares = []
    for index, (share, after, last) in enumerate(ranges):
        # The share's own source is its last spare, in case it has only restarted.
        spares = (*nodes[index + 1 :], *nodes[: index + 1])
        key_shares.append(_Share(share.node, leaves, after, last, spares))
    return key_shares
