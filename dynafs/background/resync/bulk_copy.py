"""Bulk copy: a node streams the records of some partitions, each from one of its sources.

Nothing relies on it: refills and ring changes compare trees afterwards, and fetch what has failed or changed.

If all sources have all these partitions, each sends a range of keys, so that every record is read once and arrives
where the index is still empty. Otherwise they share the partitions.
"""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from dynafs.background.anti_entropy.tree_comparison import TreeReader
from dynafs.background.resync.record_stream import SCANNED_SHARE_MIN, OnReply, RecordStream, leaf_bits
from dynafs.errors import DynafsError, RingChanged
from dynafs.jobs.job import Job
from dynafs.jobs.tasks import gather_bounded
from dynafs.ring import LEAF_COUNT, leaves_per_partition
from dynafs.wire.messages.records import PulledRecords
from dynafs.wire.messages.trees import LEAVES_MAX

#: Peers that send records at the same time.
SOURCES_MAX = 3


class _Share(NamedTuple):
    """What one source sends: the records in some leaves, after one key and up to another. spares: the sources that
    can take over."""

    node: str
    leaves: bytes
    after: bytes = b""
    last: bytes | None = None
    spares: tuple[str, ...] = ()


class BulkCopy:
    """One copy, on behalf of a job. Failures are noted there."""

    def __init__(self, job: Job, stream: RecordStream, trees: TreeReader, on_reply: OnReply | None = None) -> None:
        """on_reply: as in `RecordStream.copy`; it may raise RingChanged, which ends the copy."""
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
            leaves_of.setdefault(nodes[partition % len(nodes)], []).extend(leaves)
        samples = await gather_bounded((self._sample(*one) for one in leaves_of.items()), SOURCES_MAX)
        self._job.progress.begin("records", max(sum(count for _, count in samples), 1))
        keys = sorted(key for some, _ in samples for key in some)
        shares = [_Share(node, leaf_bits(leaves)) for node, leaves in leaves_of.items()]
        is_scanned = len(sources) * span >= SCANNED_SHARE_MIN * LEAF_COUNT
        if keys and is_scanned and all(leaves_of.keys() <= set(nodes) for nodes in sources.values()):
            shares = _by_keys(shares, keys)
        await gather_bounded(map(self._copy, shares), SOURCES_MAX)

    async def _sample(self, node: str, leaves: list[int]) -> tuple[list[bytes], float]:
        """Return a peer's keys in a few of these leaves, and about how many are in all: hashes spread them evenly."""
        sample = leaves[:LEAVES_MAX]
        try:
            found = await self._trees.read("records", node, sample)
        except DynafsError as error:
            self._job.note(error)
            return [], 0.0
        keys = [key for rows in found.values() for key in rows]
        return keys, len(keys) * len(leaves) / len(sample)

    async def _copy(self, share: _Share) -> None:
        """Copy a share, and resume at a spare after an error. A missing range of keys would make every leaf differ."""
        merged = received = share.after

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
    """Return shares with the leaves of all, and with equal parts of a sorted sample of the keys."""
    bits = sum(int.from_bytes(one.leaves, "little") for one in shares)
    leaves = bits.to_bytes(LEAF_COUNT // 8, "little")
    cuts = [sample[number * len(sample) // len(shares)] for number in range(1, len(shares))]
    ranges = zip(shares, [b"", *cuts], [*cuts, None], strict=True)
    nodes = [one.node for one in shares]
    # Its own source comes again last, in case it has only restarted.
    return [
        _Share(one.node, leaves, after, last, (*nodes[place + 1 :], *nodes[: place + 1]))
        for place, (one, after, last) in enumerate(ranges)
    ]
