"""Searches for objects, a step at a time. Nodes keep nothing between steps, and have no index for this.

Problem: a listing moves every row to one node, and a replica that filters its own rows may be out of date.

Rule: the nodes nominate the names whose rows match. Any R owners include one with the latest acknowledged version, so
no match is missed. The nominees are then decided like the names of a listing, and the criteria are applied again to
that version, as the caller may see it. Deleted objects are nominated by name, from delete markers and the trash.

In a sorted search each node nominates its best rows, and tells the place of the next. That suffices if enough results
are better. If not, stale rows have taken the places, and the range is searched again for all that can still count.
"""

from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import NamedTuple

from msgspec import structs

from dynafs.cluster.admission.tickets import next_turn
from dynafs.cluster.coordinator.lesser_quorums import read_quorum
from dynafs.core.causality.stamp import COUNTER_BITS
from dynafs.core.files import Version
from dynafs.core.files.criteria import Criteria, Place
from dynafs.core.files.name import trash_bucket
from dynafs.core.files.trash.timeline import Change
from dynafs.core.wire.messages.search import Nominate
from dynafs.local.storage.index.marker_rows import MARKED
from dynafs.objects.catalog.buckets import Buckets
from dynafs.objects.catalog.listing import ListingReader
from dynafs.objects.catalog.nominations import Nominations
from dynafs.objects.gateway.history import HistoryGateway
from dynafs.objects.past.ledgers import Trash
from dynafs.objects.past.moment import Moment
from dynafs.objects.past.point_in_time import PastReader
from dynafs.objects.past.undoing import Selection

#: Deleted objects of one step. Each takes a seek of its own on every node.
DELETED_MAX = 256
#: Comes after the place of every object.
_LAST_PLACE = (1 << 62, "")


class Match(NamedTuple):
    """An object that a search has found.

    ending: the delete of a deleted one.
    """

    path: str
    version: Version
    version_id: str
    siblings: int = 0
    ending: Change | None = None

    @property
    def time_ms(self) -> int:
        """When it was deleted, or else written."""
        return self.ending.time >> COUNTER_BITS if self.ending else self.version.modified_ms

    def place(self, criteria: Criteria) -> Place:
        """Return its place in a sorted search."""
        return criteria.rank(self.version.size_bytes, self.time_ms), self.path


class Scope(NamedTuple):
    """Where a search looks, and what its caller may see there.

    trash: that of the bucket, if the caller may see it.
    visible: returns a version without the tags and metadata that the caller may not read; None if it may read all.
    """

    bucket: str
    prefix: str
    is_of_deleted: bool = False
    trash: Trash | None = None
    visible: Callable[[str, Version], Awaitable[Version]] | None = None


class Step(NamedTuple):
    """The matches in the range that one step has searched, in no order if the search is sorted.

    last: the end of the range, None at the end of the scope.
    next_best: see `Nomination`.
    unavailable: deleted objects whose names match, but whose last version cannot be determined.
    """

    matches: list[Match]
    last: str | None
    searched: int
    next_best: Place | None = None
    unavailable: tuple[str, ...] = ()


class SearchGateway:
    """Finds objects. Methods raise NotFound and ReadQuorumLost, and for deleted objects BucketStateInvalid."""

    def __init__(
        self,
        buckets: Buckets,
        lister: ListingReader,
        nominations: Nominations,
        history: HistoryGateway,
        past: PastReader,
    ) -> None:
        self._buckets = buckets
        self._lister = lister
        self._nominations = nominations
        self._history = history
        self._past = past

    async def step(self, scope: Scope, criteria: Criteria, after: str, best_count: int) -> Step:
        """Search the next range after a path.

        best_count: of a sorted search; matches that have so many better ones may be left out.
        """
        step = await self._round(scope, criteria, after, best_count)
        if step.next_best is None:
            return step
        places = sorted(one.place(criteria) for one in step.matches)
        worst = places[best_count - 1] if len(places) >= best_count else _LAST_PLACE
        if worst < step.next_best:
            return step
        found = {one.path: one for one in step.matches}
        while step.last is None or after < step.last:
            again = await self._round(scope, criteria, after, best_count, worst)
            found |= {one.path: one for one in again.matches if step.last is None or one.path <= step.last}
            found = {one.path: one for one in sorted(found.values(), key=lambda one: one.place(criteria))[:best_count]}
            if again.last is None:
                break
            after = again.last
        return Step(list(found.values()), step.last, step.searched)

    async def _round(
        self, scope: Scope, criteria: Criteria, after: str, best_count: int, worst: Place | None = None
    ) -> Step:
        await next_turn()
        # Where a round ends depends on its nominees, so they must not depend on what the caller may not read.
        told = criteria if scope.visible is None else structs.replace(criteria, tags={}, metadata={})
        limit = best_count if criteria.sort and worst is None else self._lister.step_rows(self._lister.rows_max)
        request = Nominate(scope.bucket, scope.prefix, after, told, limit, worst)
        step = await (self._deleted(request, scope.trash) if scope.is_of_deleted else self._current(request))
        is_named = criteria.name_test()
        matches = [one for one in step.matches if is_named(one.path) and told.admits(one.version, one.time_ms)]
        if scope.visible is not None:
            shown = [one._replace(version=await scope.visible(one.path, one.version)) for one in matches]
            matches = [one for one in shown if criteria.admits(one.version, one.time_ms)]
        return step._replace(matches=matches, unavailable=tuple(filter(is_named, step.unavailable)))

    async def _current(self, request: Nominate) -> Step:
        """Return the quorum's versions of the nominees, or of all names while some nodes cannot nominate."""
        bucket = request.bucket
        policy = read_quorum(self._buckets.quorum(await self._buckets.find(bucket)))
        if self._nominations.are_possible:
            found = await self._nominations.ask(request, policy)
            listing = await self._lister.decide(bucket, found.pages, found.replies)
            step = Step([], found.last, found.searched, found.next_best)
        else:
            after = request.after.encode()
            listing = await self._lister.page(bucket, request.prefix, "", after, self._lister.rows_max, policy)
            step = Step([], None if listing.after is None else listing.after.decode(), len(listing.files))
        matches = [Match(path, one, one.version_id, listing.siblings.get(path, 0)) for path, one in listing.files]
        return step._replace(matches=matches)

    async def _deleted(self, request: Nominate, trash: Trash | None) -> Step:
        """Like `_current`, for the deleted objects that can be brought back."""
        moment = await self._history.moment(request.bucket, 0, trash, Selection(is_deletes_only=True))
        if self._nominations.are_possible:
            paths, last, searched = await self._maybe_deleted(request, moment)
            page = await self._past.files(moment, paths)
            last = page.after or last
        else:
            page = await self._past.page(moment, request.prefix, "", request.after, self._lister.rows_max)
            last = page.after
            searched = len(page.files)
        matches = [
            Match(one.path, one.then.version, one.then.version_id, ending=one.ending) for one in page.files if one.then
        ]
        return Step(matches, last, searched, None, tuple(one.path for one in page.files if one.is_unavailable))

    async def _maybe_deleted(self, request: Nominate, moment: Moment) -> tuple[list[str], str | None, int]:
        """Return the next names that have a marker row or a trash entry, where they end, and how many were searched."""
        criteria = Criteria(name=request.criteria.name, ignore_case=request.criteria.ignore_case)
        limit = self._lister.step_rows(DELETED_MAX)
        # A version that is on its way into the trash has a marker row until it is there, so those are read first.
        sources = [MARKED.decode() + moment.bucket]
        sources += [trash_bucket(moment.bucket, moment.trash.bucket_id)] if moment.trash else []
        # An entry may be on one replica alone, so every node that is not late is heard.
        policy = replace(moment.quorum, is_available=True)
        requests = (Nominate(source, request.prefix, request.after, criteria, limit) for source in sources)
        rounds = [await self._nominations.ask(one, policy) for one in requests]
        last = min((one.last for one in rounds if one.last is not None), default=None)
        names = {
            path for one in rounds for page in one.pages for path in page.records if path.startswith(request.prefix)
        }
        paths = sorted(path for path in names if last is None or path <= last)
        searched = max(one.searched for one in rounds if one.last == last)
        return paths[:limit], paths[limit - 1] if len(paths) > limit else last, searched
