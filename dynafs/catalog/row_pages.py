"""Pages of listing rows: requested from all nodes, decoded and checked."""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from functools import lru_cache
from typing import NamedTuple, TypeVar

import msgspec

from dynafs.catalog.page_shares import ring_share, rows_for
from dynafs.errors import DynafsError, ReadQuorumLost, RemoteProtocolError, failure_code
from dynafs.files import Record
from dynafs.files.name import common_prefix
from dynafs.membership.cluster import Cluster
from dynafs.observe import metrics
from dynafs.quorum import QuorumPolicy
from dynafs.ring.view import RingView
from dynafs.wire.messages import ListRanges, ListRecords, ListReply, ReadRows
from dynafs.wire.messages.bulk import ROWS_MAX
from dynafs.wire.messages.listings import PathRange
from dynafs.wire.messages.message import Message, Question
from dynafs.wire.records import decode_record

#: Appended to a prefix, it sorts after every path with that prefix; never part of UTF-8.
BEHIND = b"\xff"
T = TypeVar("T")
_page_decoder = msgspec.msgpack.Decoder(list[tuple[str, bytes]])
_pages_decoder = msgspec.msgpack.Decoder(list[tuple[list[tuple[str, bytes]], bool]])
_rows_decoder = msgspec.msgpack.Decoder(list[bytes])
#: {encoded row: record}: most owners return equal rows, which are decoded once
_Known = dict[bytes, Record]


class Wanted(NamedTuple):
    """What one round asks for. The limit of the request counts names in the whole cluster. seen_shares: {node: rows per
    name in the round before}, which large folders and copies for other nodes raise above its share of the ring."""

    request: ListRecords
    seen_shares: Mapping[str, float]

    def rows_of(self, node: str, view: RingView) -> int:
        """Return the size of a node's page."""
        return rows_for(self.request.limit, max(ring_share(view, node), self.seen_shares.get(node, 0.0)))


class Page(NamedTuple):
    """One node's rows. records: {path: record}; equal rows of a round are the same object in all pages.

    horizon: last position up to which the page is complete, None for the end. gaps: {folded prefix: path} where the
    node skipped all later paths with that prefix.
    """

    node: str
    records: dict[str, Record]
    horizon: bytes | None
    gaps: dict[str, str]


class Replies(NamedTuple):
    """What the nodes of a ring view have replied to one request, not decoded yet. failures: {node: error code}."""

    answers: dict[str, tuple[Message, bytes]]
    failures: dict[str, str]
    policy: QuorumPolicy
    view: RingView

    def check(self) -> None:
        """Raise ReadQuorumLost if fewer than r owners of any partition have replied."""
        ring, replied = self.view.reading_ring, self.answers.keys() - self.failures.keys()
        r = self.policy.at(ring.n).r
        if fewest_owners(ring.owner_sets, frozenset(replied)) < r:
            metrics.quorum_lost.labels("list").inc()
            raise ReadQuorumLost(r, sorted(replied), self.failures)

    def read(self, read: Callable[[str, Message, bytes], T]) -> list[T]:
        """Decode each node's reply; one for which that fails counts as none. Raises like `check`."""
        found = []
        for node, (reply, body) in self.answers.items():
            try:
                found.append(read(node, reply, body))
            except DynafsError as error:
                self.failures[node] = failure_code(error)
        self.check()
        return found

    def pages(self, request: ListRecords) -> list[Page]:
        """Return each node's page. Raises like `check`."""
        known = _Known()

        def read(node: str, reply: Message, body: bytes) -> Page:
            if not isinstance(reply, ListReply):
                raise RemoteProtocolError(f"{node} sent {type(reply).__name__} in reply to ListRecords")
            return _read_page(node, request, reply, _decoded(_page_decoder, body), known)

        return self.read(read)

    def same_rows(self) -> tuple[list[tuple[str, bytes]], bool] | None:
        """Return the (path, encoded row) of files that all nodes have sent, and whether they are the last ones; None
        unless the replies are the same. Raises RemoteProtocolError."""
        (reply, body), *others = self.answers.values()
        if not isinstance(reply, ListReply) or any(one != (reply, body) for one in others):
            return None
        return _decoded(_page_decoder, body), reply.is_end


class RowSource:
    """Requests listing rows from nodes."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    async def replies(self, wanted: Wanted, policy: QuorumPolicy, view: RingView) -> Replies:
        """Ask all nodes in a ring view for their share of a page. Raises like `Replies.check`."""

        def request_to(node: str) -> tuple[ListRecords, bytes]:
            rows = wanted.rows_of(node, view)
            return msgspec.structs.replace(wanted.request, limit=rows, ring_version=view.version), b""

        return await self._ask_all(request_to, policy, view)

    async def pages_of_each(
        self, wanted: Sequence[Wanted], policy: QuorumPolicy, view: RingView
    ) -> tuple[list[list[Page]], RingView]:
        """Return the pages of all nodes for each of up to ROWS_MAX listings that differ only in their ranges, and the
        view. They share one request per node. Raises like `Replies.check`."""
        listings, known = [one.request for one in wanted], _Known()

        def request_to(node: str) -> tuple[ListRanges, bytes]:
            ranges = [
                PathRange(one.request.prefix, one.request.delimiter, one.request.after, one.rows_of(node, view))
                for one in wanted
            ]
            request = ListRanges(listings[0].bucket, view.version, listings[0].with_markers)
            return request, msgspec.msgpack.encode(ranges)

        def read(node: str, _: Message, body: bytes) -> list[Page]:
            pages = _decoded(_pages_decoder, body)
            if len(pages) != len(listings):
                raise RemoteProtocolError(f"{node} sent {len(pages)} pages for {len(listings)} ranges")
            return [
                _read_page(node, listing, ListReply(is_end), rows, known)
                for listing, (rows, is_end) in zip(listings, pages, strict=True)
            ]

        of_nodes = (await self._ask_all(request_to, policy, view)).read(read)
        return [list(pages) for pages in zip(*of_nodes, strict=True)], view

    async def _ask_all(
        self, request_to: Callable[[str], tuple[Question[Message], bytes]], policy: QuorumPolicy, view: RingView
    ) -> Replies:
        futures = [self._cluster.call(node, *request_to(node), is_bulk=True) for node in view.nodes]
        replies = Replies({}, {}, policy, view)
        for node, answer in zip(view.nodes, await asyncio.gather(*futures, return_exceptions=True), strict=True):
            if isinstance(answer, DynafsError):
                replies.failures[node] = failure_code(answer)
            elif isinstance(answer, BaseException):
                raise answer
            else:
                replies.answers[node] = answer.message, bytes(answer.body)
        replies.check()
        return replies

    async def rows(
        self, bucket: str, paths_of: Mapping[str, Sequence[str]], ring_version: int
    ) -> dict[str, dict[str, Record]]:
        """Return {node: {path: record}} of the nodes that reply. paths_of: {node: paths to request}."""
        calls = {node: self._rows_of(node, bucket, paths, ring_version) for node, paths in paths_of.items()}
        found = {}
        for node, rows in zip(calls, await asyncio.gather(*calls.values(), return_exceptions=True), strict=True):
            if not isinstance(rows, BaseException):
                found[node] = rows
            elif not isinstance(rows, DynafsError):
                raise rows
        return found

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


@lru_cache(maxsize=4)
def fewest_owners(owner_sets: frozenset[frozenset[str]], nodes: frozenset[str]) -> int:
    """Return the fewest owners of any partition among these nodes. Cached, because every round needs it."""
    return min(len(owners & nodes) for owners in owner_sets)


def _read_page(node: str, request: ListRecords, reply: ListReply, rows: list[tuple[str, bytes]], known: _Known) -> Page:
    """Return a node's page. Raises RemoteProtocolError."""
    records: dict[str, Record] = {}
    for path, data in rows:
        record = known.get(data)
        if record is None:
            record = known[data] = decode_record(data)
        records[path] = record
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


def _decoded(decoder: msgspec.msgpack.Decoder[list[T]], body: bytes) -> list[T]:
    try:
        return decoder.decode(body)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise RemoteProtocolError(f"listing rows cannot be decoded: {error}") from None
