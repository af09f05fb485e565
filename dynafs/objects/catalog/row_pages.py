"""Pages of listing rows: requested from nodes, decoded and checked."""

from collections.abc import Awaitable, Iterable, Mapping, Sequence
from itertools import islice
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from dynafs.cluster.membership.cluster import Cluster
from dynafs.cluster.membership.patience import RECORD_READ_S
from dynafs.core.files import Record
from dynafs.core.files.name import common_prefix
from dynafs.core.quorum import QuorumPolicy
from dynafs.core.ring.view import RingView
from dynafs.core.wire.messages.bulk import ROWS_MAX
from dynafs.core.wire.messages.listings import ListRanges, ListRecords, ListReply, PathRange, ReadRows
from dynafs.core.wire.messages.message import Message
from dynafs.core.wire.records import check_rows, decode_record
from dynafs.errors import RemoteProtocolError
from dynafs.objects.catalog.page_round import Paces, Replies
from dynafs.objects.catalog.page_shares import ring_share, rows_for

#: Appended to a prefix, it sorts after every path with that prefix; never part of UTF-8.
BEHIND = b"\xff"
#: The pages of all peers in one round. They share the link of the node that lists, and have one request timeout: this
#: takes 1.7 s at 5 Mbit/s.
ROUND_SIZE_BYTES = 1 << 20
_page_decoder = msgspec.msgpack.Decoder(list[tuple[str, bytes]])
_pages_decoder = msgspec.msgpack.Decoder(list[tuple[list[tuple[str, bytes]], bool]])
_rows_decoder = msgspec.msgpack.Decoder(list[bytes])
#: {encoded row: record}: most owners return equal rows, which are decoded once
KnownRows = dict[bytes, Record]


class Wanted(NamedTuple):
    """What one round of a listing asks for.

    request: the request, whose limit counts names in the whole cluster.
    seen_shares: the rows per name that each node sent in the previous round. Large folders, and copies kept for other
        nodes, raise this above the node's share of the ring.
    """

    request: ListRecords
    seen_shares: Mapping[str, float]

    def rows_of(self, node: str, view: RingView) -> int:
        """Return the size of a node's page."""
        return rows_for(self.request.limit, max(ring_share(view, node), self.seen_shares.get(node, 0.0)))


class Page(NamedTuple):
    """The rows that one node has sent in a round.

    records: the records by path. Equal rows of a round are the same Python object in all pages.
    horizon: the last position up to which the page is complete, or None if it reaches the end of the listing.
    gaps: maps a common prefix to the path after which the node skipped the rest of that prefix.
    """

    node: str
    records: dict[str, Record]
    horizon: bytes | None
    gaps: dict[str, str]


def pages_in(replies: Replies, request: ListRecords) -> Awaitable[list[Page]]:
    """Return each node's page. Raises like `Replies.check`."""
    known = KnownRows()

    def read(node: str, reply: Message, body: bytes) -> Page:
        if not isinstance(reply, ListReply):
            raise RemoteProtocolError(f"{node} sent {type(reply).__name__} in reply to ListRecords")
        return _read_page(node, request, reply, _decoded(_page_decoder, body), known)

    return replies.read(read)


def same_rows(replies: Replies) -> tuple[list[tuple[str, bytes]], bool] | None:
    """Return the rows that all nodes have sent, or None if their replies differ.

    The result has the (path, verified row) of each object, and whether these rows are the last ones.
    Raises RemoteProtocolError.
    """
    (reply, body), *others = replies.answers.values()
    if not isinstance(reply, ListReply) or any(one != (reply, body) for one in others):
        return None
    rows = _decoded(_page_decoder, body)
    # This node's store has verified what it returned.
    if not replies.has_own:
        check_rows([data for _, data in rows])
    return rows, reply.is_end


class RowSource:
    """Requests listing rows from nodes."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._paces = Paces(cluster)

    async def replies(self, wanted: Wanted, policy: QuorumPolicy, view: RingView, *, hears_all: bool) -> Replies:
        """Ask the nodes for their shares of a page.

        hears_all: whether to wait for every node in the ring view.
        Raises the same errors as `Replies.check`.
        """

        def request_to(node: str) -> tuple[ListRecords, bytes]:
            rows = wanted.rows_of(node, view)
            size_bytes = page_size_bytes(view)
            return replace(wanted.request, limit=rows, ring_version=view.version, size_bytes_max=size_bytes), b""

        replies = Replies(self._cluster, self._paces, request_to, policy, view)
        await (replies.collect_all() if hears_all else replies.collect_enough())
        return replies

    async def pages_of_each(
        self, wanted: Sequence[Wanted], policy: QuorumPolicy, view: RingView
    ) -> tuple[list[list[Page]], Replies]:
        """Return the nodes' pages for each of several listings, and the replies that contained them.

        wanted: listings that differ only in their ranges, and fit into one request. See `one_round_of`.
        Raises the same errors as `Replies.check`.
        """
        listings = [one.request for one in wanted]
        known = KnownRows()

        def request_to(node: str) -> tuple[ListRanges, bytes]:
            ranges = [
                PathRange(one.request.prefix, one.request.delimiter, one.request.after, one.rows_of(node, view))
                for one in wanted
            ]
            request = ListRanges(listings[0].bucket, view.version, listings[0].with_markers, page_size_bytes(view))
            return request, msgspec.msgpack.encode(ranges)

        def read(node: str, _: Message, body: bytes) -> list[Page]:
            pages = _decoded(_pages_decoder, body)
            if len(pages) != len(listings):
                raise RemoteProtocolError(f"{node} sent {len(pages)} pages for {len(listings)} ranges")
            return [
                _read_page(node, listing, ListReply(is_end), rows, known)
                for listing, (rows, is_end) in zip(listings, pages, strict=True)
            ]

        replies = Replies(self._cluster, self._paces, request_to, policy, view)
        await replies.collect_enough()
        return [list(pages) for pages in zip(*await replies.read(read), strict=True)], replies

    async def rows(
        self, bucket: str, paths_of: Mapping[str, Sequence[str]], ring_version: int
    ) -> dict[str, dict[str, Record]]:
        """Return {node: {path: record}} for the nodes that reply in time.

        paths_of: the paths to request from each node.
        """
        calls = {node: self._rows_of(node, bucket, paths, ring_version) for node, paths in paths_of.items()}
        cost_s = RECORD_READ_S * max(map(len, paths_of.values()))
        return (await self._cluster.patience.poll(calls, cost_s)).replies

    async def _rows_of(self, node: str, bucket: str, paths: Sequence[str], ring_version: int) -> dict[str, Record]:
        found: dict[str, Record] = {}
        for start in range(0, len(paths), ROWS_MAX):
            some = paths[start : start + ROWS_MAX]
            body = msgspec.msgpack.encode(some)
            answer = await self._cluster.call(node, ReadRows(bucket, ring_version), body, is_bulk=True)
            rows = _decoded(_rows_decoder, bytes(answer.body))
            if len(rows) != len(some):
                raise RemoteProtocolError(f"{node} sent {len(rows)} rows for {len(some)} paths")
            found |= {path: decode_record(row) for path, row in zip(some, rows, strict=True)}
        return found


def one_round_of(wanted: Iterable[Wanted], view: RingView) -> list[Wanted]:
    """Return the first listings, as many as can share one request to each node."""
    found = []
    room_bytes = page_size_bytes(view)
    for one in islice(wanted, ROWS_MAX):
        found.append(one)
        room_bytes -= len(one.request.prefix.encode()) + len(one.request.after)
        if room_bytes <= 0:
            break
    return found


def page_size_bytes(view: RingView) -> int:
    """Return the size limit of one node's page."""
    return max(ROUND_SIZE_BYTES // max(len(view.nodes) - 1, 1), 1)


def records_in(body: bytes, known: KnownRows) -> dict[str, Record]:
    """Return the records in the body of a page, by path. Raises RemoteProtocolError."""
    return _records(_decoded(_page_decoder, body), known)


def _records(rows: list[tuple[str, bytes]], known: KnownRows) -> dict[str, Record]:
    records: dict[str, Record] = {}
    for path, data in rows:
        record = known.get(data)
        if record is None:
            record = known[data] = decode_record(data)
        records[path] = record
    return records


def _read_page(
    node: str, request: ListRecords, reply: ListReply, rows: list[tuple[str, bytes]], known: KnownRows
) -> Page:
    """Return a node's page. Raises RemoteProtocolError."""
    records = _records(rows, known)
    gaps = _gaps(records, request) if request.delimiter else {}
    if reply.is_end or not records:
        return Page(node, records, None if reply.is_end else request.after, gaps)
    # After a skip, the page is complete to the end of the prefix, which may be after its last row.
    last = max(records)
    folded = common_prefix(last, request.prefix, request.delimiter)
    end = max(last.encode(), folded.encode() + BEHIND) if folded in gaps else last.encode()
    return Page(node, records, end, gaps)


def _gaps(records: Mapping[str, Record], request: ListRecords) -> dict[str, str]:
    gaps: dict[str, str] = {}
    for path in records:
        if folded := common_prefix(path, request.prefix, request.delimiter):
            gaps[folded] = path
    return gaps


def _decoded[T](decoder: msgspec.msgpack.Decoder[list[T]], body: bytes) -> list[T]:
    try:
        return decoder.decode(body)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise RemoteProtocolError(f"listing rows cannot be decoded: {error}") from None
