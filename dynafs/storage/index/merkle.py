"""XOR Merkle trees: two nodes find out which records and chunks differ without sending those that match.

The first two bytes of a hash select one of LEAF_COUNT leaves; each BRANCH_LEAVES leaves form a branch. The sum of a
leaf or branch is the XOR of 16 bytes per record or chunk in it, so a write updates one leaf and one branch with its own
change, in the same batch. Partitions consist of whole leaves for any partition count; the XOR of their sums is the
partition's root.
"""

from collections.abc import Generator, Iterable, Iterator, Sequence
from itertools import chain, islice, takewhile

from blake3 import blake3

from dynafs.ring import BRANCH_LEAVES, LEAF_COUNT, file_hash, leaf_of
from dynafs.ring.fragments import is_fragment
from dynafs.storage.disk import Batch, Index
from dynafs.wire.records import record_digest

RECORDS = "records"
CHUNKS = "chunks"
SUM_SIZE_BYTES = 16
#: Sums that a store keeps in memory for one tree: all of them.
SUMS_MAX = LEAF_COUNT + LEAF_COUNT // BRANCH_LEAVES

#: {kind: first byte of its rows}
_KINDS = {RECORDS: b"r", CHUNKS: b"c"}
_BRANCH = b"\0"
_LEAF = b"\1"
_NUMBER_SIZE_BYTES = 2
#: Bytes of the key's hash that precede the key in `by_partition`.
_PLACE_SIZE_BYTES = 8
#: The state of the trees, stored in `node`. With any other value, the trees must be built.
_STATE_KEY = b"trees"
_STATE = b"1"
_BUILD_ROWS = 1000


class TreeWrites:
    """The changes of the trees in one batch of writes."""

    def __init__(self, index: Index, known: dict[bytes, int] | None = None) -> None:
        """known: {row of `trees`: sum}, cached from the index."""
        self._index = index
        self._known = {} if known is None else known
        #: {row of `trees`: sum}
        self._sums: dict[bytes, int] = {}
        #: {row of `by_partition`: digest} and {chunk id: whether it is stored}, including changes in this batch
        self._digests: dict[bytes, bytes] = {}
        self._present: dict[bytes, bool] = {}
        #: {leaf of the record tree: change of its sum}; rows are changed at the end, once each
        self._leaves: dict[int, int] = {}

    def set_record(self, key: bytes, place: bytes, data: bytes, *, is_new: bool = False) -> bool:
        """Update the tree for a record with these bytes, empty if it is removed. Return whether there was one. place:
        hash of the key. is_new: there was certainly none before this batch."""
        row = _listing_row(key, place)
        before = self._digests.get(row)
        if before is None:
            before = b"" if is_new else self._index.get("by_partition", row) or b""
        after = self._digests[row] = record_digest(data)
        if before != after:
            removed = _item(RECORDS, place, before) if before else 0
            leaf = leaf_of(place)
            change = removed ^ _item(RECORDS, place, after)
            self._leaves[leaf] = self._leaves[leaf] ^ change if leaf in self._leaves else change
        return bool(before)

    def set_chunk(self, chunk_id: bytes, *, is_here: bool) -> None:
        """Update the tree for a chunk that is stored or removed. Does nothing if the chunk's state is unchanged."""
        before = self._present.get(chunk_id)
        if before is None:
            before = self._index.get("chunks", chunk_id) is not None
        self._present[chunk_id] = is_here
        if before != is_here:
            self.toggle_chunk(chunk_id)

    def toggle_chunk(self, chunk_id: bytes) -> None:
        """Update the tree for a chunk that the caller knows to come or go. Use either this or `set_chunk`."""
        self._change(CHUNKS, leaf_of(chunk_id), _item(CHUNKS, chunk_id))

    def recount(self, kind: str, branch: int) -> None:
        """Recompute a branch and its leaves from the index, without the changes of this batch."""
        first = branch * BRANCH_LEAVES
        total = 0
        for leaf in range(first, first + BRANCH_LEAVES):
            right = 0
            for row, digest in leaf_rows(self._index, kind, leaf, b""):
                right ^= _item(kind, _place(kind, row), digest)
            total ^= right
            self._xor(_leaf_row(kind, leaf), right ^ self._stored(_leaf_row(kind, leaf)))
        self._xor(_branch_row(kind, branch), total ^ self._stored(_branch_row(kind, branch)))

    def _change(self, kind: str, leaf: int, change: int) -> None:
        self._xor(_leaf_row(kind, leaf), change)
        self._xor(_branch_row(kind, leaf // BRANCH_LEAVES), change)

    def _xor(self, row: bytes, change: int) -> None:
        self._sums[row] = change ^ (self._sums[row] if row in self._sums else self._stored(row))

    def _stored(self, row: bytes) -> int:
        total = self._known.get(row)
        return int.from_bytes(self._index.get("trees", row) or b"", "big") if total is None else total

    def applied(self) -> dict[bytes, int]:
        """Return the sums to cache after the batch was applied."""
        self._known |= self._sums
        return self._known

    def write_to(self, batch: Batch) -> None:
        """Add the changed rows to the batch that writes the records or chunks."""
        branches: dict[int, int] = {}
        for leaf, change in sorted(self._leaves.items()):
            branch = leaf // BRANCH_LEAVES
            self._xor(_leaf_row(RECORDS, leaf), change)
            branches[branch] = branches[branch] ^ change if branch in branches else change
        for branch, change in branches.items():
            self._xor(_branch_row(RECORDS, branch), change)
        # The index inserts rows faster in their order.
        for row, digest in sorted(self._digests.items()):
            if digest:
                batch.put("by_partition", row, digest)
            else:
                batch.delete("by_partition", row)
        for row, total in self._sums.items():
            if total:
                batch.put("trees", row, total.to_bytes(SUM_SIZE_BYTES, "big"))
            else:
                batch.delete("trees", row)


def tree_sums(index: Index, kind: str, firsts: Sequence[int], span: int) -> list[bytes]:
    """Return the sum of `span` leaves for each of these first leaves, ascending."""
    row_of, step = (_branch_row, BRANCH_LEAVES) if span % BRANCH_LEAVES == 0 else (_leaf_row, 1)
    prefix = row_of(kind, 0)[:-_NUMBER_SIZE_BYTES]
    scan = index.scan("trees", prefix)
    number, value = _next_sum(scan, None, prefix)
    sums: list[bytes] = []
    for first in firsts:
        start = first // step
        stop = (first + span - 1) // step + 1
        total = 0
        if number < start:
            number, value = _next_sum(scan, row_of(kind, start), prefix)
        while number < stop:
            total ^= int.from_bytes(value, "big")
            number, value = _next_sum(scan, None, prefix)
        sums.append(total.to_bytes(SUM_SIZE_BYTES, "big"))
    return sums


def _next_sum(
    scan: "Generator[tuple[bytes, bytes], bytes | None]", start: bytes | None, prefix: bytes
) -> tuple[int, bytes]:
    """Return (number, sum) of the next row, or of the first from `start` on; LEAF_COUNT as the number at the end."""
    try:
        row, value = scan.send(start)
    except StopIteration:
        return LEAF_COUNT, b""
    return (int.from_bytes(row[len(prefix) :], "big") if row.startswith(prefix) else LEAF_COUNT), value


def leaf_rows(index: Index, kind: str, leaf: int, after: bytes) -> Iterator[tuple[bytes, bytes]]:
    """Yield the entries of a leaf after an item: (key, digest) for records, (chunk id, empty) for chunks."""
    prefix = leaf.to_bytes(_NUMBER_SIZE_BYTES, "big")
    if kind == CHUNKS:
        rows = takewhile(
            lambda row: row[0].startswith(prefix), index.scan("chunks", after + b"\0" if after else prefix)
        )
        yield from ((chunk_id, b"") for chunk_id, _ in rows if not is_fragment(chunk_id))
        return
    start = _listing_row(after) + b"\0" if after else prefix
    for row, digest in takewhile(lambda row: row[0].startswith(prefix), index.scan("by_partition", start)):
        yield row[_PLACE_SIZE_BYTES:], digest


def leaves_page(index: Index, kind: str, leaves: Sequence[int], after: bytes, limit: int) -> list[tuple[bytes, bytes]]:
    """Return up to `limit` entries of these leaves, ascending; entries of the first leaf start after `after`."""
    rows = (leaf_rows(index, kind, leaf, after if leaf == leaves[0] else b"") for leaf in leaves)
    return list(islice(chain.from_iterable(rows), limit))


def load_digests(index: Index, keys: Sequence[bytes]) -> None:
    """Read the digests of these records into the index's cache."""
    index.load("by_partition", [_listing_row(key) for key in keys])


def digest_row(key: bytes) -> tuple[str, bytes]:
    """Return the family and key of the row that `listed_digest` reads."""
    return "by_partition", _listing_row(key)


def listed_digest(index: Index, key: bytes) -> bytes:
    """Return the digest that the record tree has for a key, empty if it has none."""
    return index.get(*digest_row(key)) or b""


def build_trees(index: Index) -> None:
    """Build both trees from the records and chunks, unless they are up to date."""
    if index.get("node", _STATE_KEY) == _STATE:
        return
    for family in ("by_partition", "trees"):
        _apply(index, ((family, row, b"") for row, _ in index.scan_in_bulk(family, b"")))
    for kind in (RECORDS, CHUNKS):
        _build(index, kind)
    _apply(index, [("node", _STATE_KEY, _STATE)])
    index.sync()


def _build(index: Index, kind: str) -> None:
    """Build one tree. Nothing else writes at the same time."""
    sums: dict[bytes, int] = {}
    digests: list[tuple[str, bytes, bytes]] = []
    for key, data in index.scan_in_bulk(kind, b""):
        place = _place(kind, key)
        digest = record_digest(data) if kind == RECORDS else b""
        item = _item(kind, place, digest)
        for row in (_leaf_row(kind, leaf_of(place)), _branch_row(kind, leaf_of(place) // BRANCH_LEAVES)):
            sums[row] = sums.get(row, 0) ^ item
        if kind == RECORDS:
            digests.append(("by_partition", _listing_row(key, place), digest))
            if len(digests) == _BUILD_ROWS:
                _apply(index, digests)
                digests = []
    _apply(index, digests)
    _apply(index, [("trees", row, total.to_bytes(SUM_SIZE_BYTES, "big")) for row, total in sums.items()])


def _apply(index: Index, rows: Iterable[tuple[str, bytes, bytes]]) -> None:
    batch = index.batch()
    for family, row, value in rows:
        _put_or_delete(batch, family, row, value)
    index.apply(batch)


def _put_or_delete(batch: Batch, family: str, row: bytes, value: bytes) -> None:
    if value:
        batch.put(family, row, value)
    else:
        batch.delete(family, row)


def _leaf_row(kind: str, leaf: int) -> bytes:
    return _KINDS[kind] + _LEAF + leaf.to_bytes(_NUMBER_SIZE_BYTES, "big")


def _branch_row(kind: str, branch: int) -> bytes:
    return _KINDS[kind] + _BRANCH + branch.to_bytes(_NUMBER_SIZE_BYTES, "big")


def _listing_row(key: bytes, place: bytes | None = None) -> bytes:
    """Return the key of a record's row in `by_partition`. place: the key's hash, if already computed."""
    return (place or file_hash(key))[:_PLACE_SIZE_BYTES] + key


def _place(kind: str, key: bytes) -> bytes:
    """Return the hash that selects the leaf: a chunk's id, or the hash of a record's key."""
    return key if kind == CHUNKS else file_hash(key)


def _item(kind: str, place: bytes, digest: bytes = b"") -> int:
    """Return the contribution to the sum. For a record, a hash of key and digest, 0 for an empty digest. For a chunk,
    the part of its id that does not select the leaf. Fragments count for nothing: no two nodes have the same ones."""
    if kind == CHUNKS:
        return 0 if is_fragment(place) else int.from_bytes(place[-SUM_SIZE_BYTES:], "big")
    return int.from_bytes(blake3(place + digest).digest(SUM_SIZE_BYTES), "big") if digest else 0
