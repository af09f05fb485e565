"""Listings: merge the rows of the nodes at R, and fold common prefixes.

Problem: a tombstone at one owner may hide an older version at another, and thousands of tombstones may precede the
first file.

Rule: nodes return only files with contents. Any R owners include one with the latest acknowledged version, so a name
that none of them lists does not exist. A name exists if R owners list it with the same newest version and W have it.
For any other name, the owners that do not list it are asked for their rows, many names per request; if fewer than W
have the newest version, the file is read with repair. Only rows from owners of the name's partition count. R and W
are those of a read (`coordinator.lesser_quorums`).

While every node owns every file, all usually send the same bytes. Such a round is decided without a merge, and so
is that of a node that is the only member, in eventually consistent buckets too.

A round waits only for enough nodes (`page_round`), and asks each for its share of the names (`page_shares`). A page is
complete up to its horizon: its last row, or the end of a common prefix that it skipped. A name is decided when every
page reaches it; later names wait for the next round, which asks more of the nodes that had more than their share. After
a round without results the next one is larger, and after one that ends inside a prefix the next one skips nothing.

Paths are compared as text, because code points sort like their UTF-8. Positions are bytes, because `BEHIND` is not
text.
"""

from bisect import bisect_right
from collections.abc import Mapping, Sequence
from functools import partial
from typing import NamedTuple

from dynafs.cluster.admission.tickets import charged, is_shared, next_turn
from dynafs.cluster.coordinator.lesser_quorums import read_quorum
from dynafs.cluster.coordinator.records import ReplicatedRecords
from dynafs.cluster.coordinator.ring_retry import with_current_ring
from dynafs.cluster.jobs.tasks import gather_bounded
from dynafs.cluster.membership.cluster import Cluster
from dynafs.core.files import FileName, Record, Version
from dynafs.core.files.version import EMPTY
from dynafs.core.quorum import QuorumPolicy, QuorumState, WriteFold
from dynafs.core.ring import file_hash
from dynafs.core.ring.view import RingView
from dynafs.core.wire.messages.listings import LOOK_AHEAD_ROWS, ListRecords, PathRange
from dynafs.errors import RemoteProtocolError
from dynafs.objects.catalog.listing_draft import GROWTH, Draft
from dynafs.objects.catalog.listing_draft import Listing as Listing  # noqa: PLC0414  a re-export
from dynafs.objects.catalog.page_round import Replies, fewest_owners
from dynafs.objects.catalog.row_pages import BEHIND, Page, RowSource, one_round_of, pages_in, same_rows

#: Ranges that are merged concurrently; those whose replicas differ wait for further reads.
MERGES_AT_ONCE = 32
#: Names of a round that are read one by one. For more, it is quicker to ask the nodes that the round did not wait for.
UNSETTLED_MAX = 16
#: Names of a round while other clients wait for its steps, unless further round trips would cost more than that.
SHARED_ROWS_MAX = 128


class _Round(NamedTuple):
    """The pages of one round, with the ring view and the quorum policy by which they are merged.

    unheard: the nodes that the round did not ask, or did not wait for.
    is_sifted: whether the pages have only the rows that match a search.
    """

    request: ListRecords
    pages: list[Page]
    view: RingView
    policy: QuorumPolicy
    unheard: list[str]
    is_sifted: bool = False

    @property
    def quorum(self) -> QuorumPolicy:
        """The numbers of the ring that is read."""
        return self.policy.at(self.view.reading_ring.n)

    def horizon(self) -> bytes | None:
        """Return the position up to which all pages are complete, None for the end."""
        return min((page.horizon for page in self.pages if page.horizon is not None), default=None)

    def gaps(self) -> dict[str, str]:
        """Return {folded prefix: the first path after which any node skipped the rest of it}."""
        first: dict[str, str] = {}
        for page in self.pages:
            for folded, path in page.gaps.items():
                if folded not in first or path < first[folded]:
                    first[folded] = path
        return first

    def listed(self, newest: Version | None) -> Version | None:
        """Return a record's newest version if this listing shows it, else None."""
        if newest is None or newest.is_file:
            return newest
        return newest if self.request.with_markers and newest.history is not None and newest.history.is_needed else None


class _Candidate(NamedTuple):
    """A name that at least one node lists.

    known: the record that each node has sent for the name.
    agreed: the version to list, if enough equal rows have already decided it.
    """

    path: str
    place: bytes
    known: dict[str, Record]
    agreed: Version | None = None


class ListingReader:
    """Lists buckets and objects.

    rows_max: the largest number of names in a range that one round can decide.
    """

    def __init__(self, cluster: Cluster, records: ReplicatedRecords, rows_max: int) -> None:
        self._cluster = cluster
        self._records = records
        self.rows_max = rows_max
        self._source = RowSource(cluster)

    def step_rows(self, rows: int) -> int:
        """Return how many of so many rows the current request should handle in one turn."""
        return min(rows, SHARED_ROWS_MAX) if is_shared() and not self._cluster.has_distant_peer else rows

    async def page(
        self,
        bucket: str,
        prefix: str,
        delimiter: str,
        after: bytes,
        limit: int,
        policy: QuorumPolicy,
        *,
        with_markers: bool = False,
        hears_all: bool = False,
    ) -> Listing:
        """Return up to `limit` objects and common prefixes after a position.

        with_markers: whether tombstones with a delete marker or a note are listed like objects.
        hears_all: whether to wait for every node, which also finds writes that were never acknowledged.
        Raises ReadQuorumLost if fewer than R owners of any partition reply.
        """
        policy = read_quorum(policy)
        draft = Draft(bucket, PathRange(prefix, delimiter, after, limit), limit + 1, with_markers=with_markers)
        rows_max = limit if limit == self.rows_max + LOOK_AHEAD_ROWS else self.rows_max
        while not draft.is_done:
            wanted = draft.wanted(self.step_rows(rows_max))
            ask = partial(self._source.replies, wanted, policy, hears_all=hears_all)
            replies = await with_current_ring(self._cluster, ask)
            if not _take_same_rows(replies, draft):
                pages = await pages_in(replies, wanted.request)
                await self._advance(_Round(wanted.request, pages, replies.view, policy, replies.unheard), draft)
            if not draft.is_done:
                await next_turn()
        return draft.listing()

    async def pages(
        self, bucket: str, ranges: Sequence[PathRange], policy: QuorumPolicy, *, with_markers: bool = False
    ) -> list[Listing]:
        """Return a `page` for each range; they share their round trips."""
        policy = read_quorum(policy)
        drafts = [Draft(bucket, paths, paths.limit, with_markers=with_markers) for paths in ranges]
        while pending := [draft for draft in drafts if not draft.is_done]:
            await next_turn()
            rows_max = self.step_rows(self.rows_max)
            wanted = one_round_of((draft.wanted(rows_max) for draft in pending), self._cluster.view)
            found, heard = await with_current_ring(self._cluster, partial(self._source.pages_of_each, wanted, policy))
            merges = (
                charged(self._advance(_Round(one.request, pages, heard.view, policy, heard.unheard), draft))
                for one, pages, draft in zip(wanted, found, pending, strict=False)
            )
            await gather_bounded(merges, min(len(wanted), MERGES_AT_ONCE))
        return [draft.listing() for draft in drafts]

    async def decide(self, bucket: str, pages: list[Page], replies: Replies) -> Listing:
        """Return the objects among the names that nodes have nominated, as far as all their pages reach."""
        names = sum(len(page.records) for page in pages)
        draft = Draft(bucket, PathRange("", "", b"", names), names, with_markers=False)
        request = draft.wanted(names).request
        await self._merge(_Round(request, pages, replies.view, replies.policy, replies.unheard, is_sifted=True), draft)
        return draft.listing()

    async def _advance(self, of: _Round, draft: Draft) -> None:
        room = draft.room
        draft.position, draft.is_skipping = await self._merge(of, draft)
        if draft.room < room:
            draft.size_next(sum(len(page.records) for page in of.pages))
        else:
            draft.rows = of.request.limit * GROWTH
        if draft.position is not None and not draft.is_full:
            names = max(room - draft.room, 1)
            draft.seen_shares = {
                page.node: bisect_right(list(page.records), draft.position, key=str.encode) / names for page in of.pages
            }
            draft.seen_shares |= dict.fromkeys(of.unheard, max(draft.seen_shares.values()))

    async def next_older(self, name: FileName, policy: QuorumPolicy) -> FileName | None:
        """Return the name of the file's next older noncurrent record, None if there is none. Raises like `page`."""
        page = await self.page(name.bucket, name.path.removesuffix(name.internal_id), "", name.path.encode(), 1, policy)
        return FileName(name.bucket, page.files[0][0]) if page.files else None

    async def _merge(self, of: _Round, draft: Draft) -> tuple[bytes | None, bool]:
        """Add all names that these pages decide to the draft.

        Returns the position of the next round, None at the end, and whether nodes may skip common prefixes there:
        not inside a prefix without any file so far.
        """
        horizon = of.horizon()
        gaps = of.gaps()
        paths = sorted(set().union(*(page.records for page in of.pages)))
        if horizon is not None:
            del paths[bisect_right(paths, horizon, key=str.encode) :]
        if gaps:
            paths = [path for path in paths if path <= gaps.get(draft.fold(path), path)]
        decided = of.request.after
        group = ""
        is_shown = False
        for one in await self._candidates(of, paths):
            folded = draft.fold(one.path)
            if folded != group:
                if not is_shown and group in gaps:
                    return decided, False
                group = folded
                is_shown = False
            if is_shown:
                continue
            if draft.is_full:
                return decided, True
            files = await self._decide(of, one) if one.agreed is None else (one.agreed,)
            decided = one.path.encode()
            if files:
                is_shown = bool(folded)
                draft.show(one.path, folded, files)
                decided = folded.encode() + BEHIND if folded else decided
        if not is_shown and group in gaps:
            return decided, False
        return None if horizon is None else max(horizon, decided), True

    async def _candidates(self, of: _Round, paths: list[str]) -> list[_Candidate]:
        """Return the listed names, each with the records of the nodes that decide about it.

        Missing rows are requested, and nodes that do not reply are left out.
        """
        found: list[_Candidate] = []
        agreement = _Agreement(of)
        tables = {page.node: page.records for page in of.pages}
        for path in paths:
            agreed = agreement.of_all(path)
            if agreed is not None:
                found.append(_Candidate(path, b"", {}, agreed))
                continue
            place = file_hash(FileName(of.request.bucket, path).key)
            known = {
                node: tables[node][path]
                for node in (tables if of.policy.is_available else of.view.owners(place))
                if path in tables.get(node, ())
            }
            found.append(_Candidate(path, place, known, agreement.of_some(known)))
        unsettled = [one for one in found if one.agreed is None]
        await self._ask_about(of, unsettled, list(tables))
        if of.unheard and not of.policy.is_available:
            unsettled = [one for one in unsettled if _nodes_to_ask(of, one, of.unheard)]
            if len(unsettled) > UNSETTLED_MAX:
                await self._ask_about(of, unsettled, of.unheard)
        return found

    async def _ask_about(self, of: _Round, candidates: list[_Candidate], nodes: list[str]) -> None:
        """Add the rows of these nodes to the candidates that need them."""
        missing: dict[str, list[_Candidate]] = {}
        for one in candidates:
            for node in _nodes_to_ask(of, one, nodes):
                missing.setdefault(node, []).append(one)
        if missing:
            paths_of = {node: [one.path for one in some] for node, some in missing.items()}
            rows = await self._source.rows(of.request.bucket, paths_of, of.view.version)
            for node, some in missing.items():
                for one in some if node in rows else ():
                    one.known[node] = rows[node].get(one.path, EMPTY)

    async def _decide(self, of: _Round, one: _Candidate) -> tuple[Version, ...]:
        """Return an object's versions with the newest first, or none if it is deleted.

        If fewer than W owners have the newest version, the object is read with repair.
        """
        key = FileName(of.request.bucket, one.path).key
        merged = _merged(one.known)
        if merged is EMPTY:
            return ()
        if of.policy.is_available:
            if _nodes_to_ask(of, one, [page.node for page in of.pages]):
                merged = merged.merge(await self._records.read(key, of.policy))
            return merged.resolved().files
        newest = merged.newest
        if not _is_settled(of, one, newest):
            newest = (await self._records.read(key, of.policy)).newest
        return (newest,) if newest is not None and of.listed(newest) else ()


def _take_same_rows(replies: Replies, draft: Draft) -> bool:
    """Add a round to the draft if its nodes sent the same bytes and that decides it; return whether it did."""
    view = replies.view
    policy = replies.policy
    if not view.only_node and not _is_everywhere(view, policy, frozenset(replies.answers)):
        return False
    try:
        same = same_rows(replies)
        return same is not None and draft.take(same[0], is_end=same[1], may_have_siblings=policy.is_available)
    except RemoteProtocolError:
        return False  # the merge blames the nodes


class _Agreement:
    """Decides the names for which enough owners have returned equal rows.

    It takes R owners to show that no later version was acknowledged, and W to show that the version needs no repair.
    This applies only to strong buckets, and only while the ring is stable.
    """

    def __init__(self, of: _Round) -> None:
        self._needed = of.quorum.needed
        self._listed = of.listed
        self._is_possible = _may_agree(of.view, of.policy)
        self._is_everywhere = _is_everywhere(of.view, of.policy, frozenset(page.node for page in of.pages))
        self._tables = [page.records for page in of.pages]

    def of_all(self, path: str) -> Version | None:
        """Return the version if all nodes list the same one and that is sufficient, else None."""
        if not self._is_everywhere:
            return None
        first = self._tables[0].get(path)
        for table in self._tables:
            if table.get(path) is not first:
                return None
        return None if first is None else self._listed(first.newest)

    def of_some(self, known: Mapping[str, Record]) -> Version | None:
        """Return the version if all known records are equal and there are enough, else None."""
        if not self._is_possible or len(known) < self._needed:
            return None
        first, *others = known.values()
        return self._listed(first.newest) if all(record is first for record in others) else None


def _may_agree(view: RingView, policy: QuorumPolicy) -> bool:
    return view.is_stable and not policy.is_available


def _is_everywhere(view: RingView, policy: QuorumPolicy, nodes: frozenset[str]) -> bool:
    """Return whether a row that all these nodes return comes from enough owners in every partition."""
    ring = view.reading_ring
    return _may_agree(view, policy) and fewest_owners(ring.owner_sets, nodes) >= policy.at(ring.n).needed


def _nodes_to_ask(of: _Round, one: _Candidate, nodes: list[str]) -> list[str]:
    """Return those of the given nodes whose rows are needed to decide a name.

    The list is empty if the known rows suffice, or if no owner lists the name.
    """
    merged = _merged(one.known)
    if merged is EMPTY:
        return []
    owners = [node for node in of.view.owners(one.place) if node in nodes]
    if not of.policy.is_available:
        unknown = [node for node in owners if node not in one.known]
        return unknown if unknown and not _is_settled(of, one, merged.newest) else []
    # A fallback node shows its newer version in a listing, but does not nominate one that no longer matches.
    if not of.is_sifted and len(owners) >= of.quorum.r and all(node in one.known for node in owners):
        return []
    holders = of.view.owners_and_fallbacks(one.place)
    return [node for node in nodes if node in holders and node not in one.known]


def _is_settled(of: _Round, one: _Candidate, newest: Version | None) -> bool:
    """Return whether the records of R owners are known, and W of them have the newest version or none has any."""
    readers = of.view.readers(one.place)
    if sum(node in readers for node in one.known) < of.quorum.readers:
        return False
    if newest is None:
        return True
    fold = WriteFold.of(of.policy, of.view.writers(one.place))
    for node, record in one.known.items():
        if record.newest is not None and record.newest.stamp == newest.stamp:
            fold.add_ack(node)
    return fold.state is QuorumState.MET


def _merged(known: dict[str, Record]) -> Record:
    merged = EMPTY
    for record in known.values():
        # Equal rows are the same object.
        if record is not merged:
            merged = record if merged is EMPTY else merged.merge(record)
    return merged
