"""Reads files and folders as they were at a point in time, a page at a time. `file_past` decides about each file.

A folder is listed if any file was in it, which takes a search that may outlast a page.

This is no snapshot: the time is as exact as the nodes' clocks.
"""

from collections.abc import Sequence
from functools import partial
from itertools import takewhile
from typing import NamedTuple

from dynafs.core.causality import Stamp
from dynafs.core.files import Record
from dynafs.core.files.trash.ledger import Cuts
from dynafs.core.files.trash.timeline import Change, Timeline
from dynafs.core.wire.messages.listings import PathRange
from dynafs.objects.catalog.listing import ListingReader
from dynafs.objects.catalog.versions import Seek, VersionLister, last_name, start_after
from dynafs.objects.past.file_past import FilePast, listed_entry
from dynafs.objects.past.moment import Moment, PastFile
from dynafs.objects.past.trails import Trail, TrailPage, TrailQuery, TrailReader
from dynafs.objects.past.undoing import ALL_CHANGES, Undo

#: Rounds per page in the search of folders.
SEARCH_ROUNDS_MAX = 10
#: Heads per round.
SEARCHED_HEADS_MAX = 1000
#: The factor by which a folder's share grows each round.
SEARCH_GROWTH = 4
#: Of each file, the most changes that are read to undo some of them, and the fewer that nearly always suffice.
CHANGES_MAX = 1000
CHANGES_USUAL = 8
#: Ends a cursor inside a folder in which nothing has been found yet. No path contains it.
_SEARCHING = "\0"


class PastPage(NamedTuple):
    """One page of a listing at a point in time.

    files: all objects of which there is a trace, whether or not they existed at that time.
    prefixes: the common prefixes that were not empty at that time.
    after: the cursor of the next page, or None on the last page. Without a delimiter, the cursor is a path.
    is_partial: see `TrailPage`.
    """

    files: list[PastFile]
    prefixes: list[str]
    after: str | None
    is_partial: bool = False


class PastReader:
    """Reads buckets at a point in time. Calls raise ReadQuorumLost."""

    def __init__(self, lister: ListingReader, versions: VersionLister, trails: TrailReader) -> None:
        self._lister = lister
        self._versions = versions
        self._trails = trails

    async def file(self, moment: Moment, path: str) -> PastFile | None:
        """Return one file, None if there is no trace of it."""
        return next(iter((await self.files(moment, [path])).files), None)

    async def files(self, moment: Moment, paths: Sequence[str]) -> PastPage:
        """Return those of some ascending paths that have a trace. The page has a cursor if not all of them fit."""
        ranges = [PathRange(path, "", start_after(path, "", "", is_included=True), 1) for path in paths]
        pages = list(takewhile(lambda page: page.last != "", await self._read(moment, ranges))) if paths else []
        trails = [one for path, page in zip(paths, pages, strict=False) for one in page.trails if one.path == path]
        after = paths[len(pages) - 1] if len(pages) < len(paths) else None
        return PastPage(await self._resolve(moment, trails), [], after)

    async def page(self, moment: Moment, prefix: str, delimiter: str, after: str, limit: int) -> PastPage:
        """Examine up to `limit` files and common prefixes after a cursor."""
        start = after.encode() if after.endswith(_SEARCHING) else start_after(after, prefix, delimiter)
        (page,) = await self._read(moment, [PathRange(prefix, delimiter, start, limit)])
        prefixes, cursor = await self._search(moment, page.prefixes, start)
        if cursor is None:
            return PastPage(await self._resolve(moment, page.trails), prefixes, page.last, page.is_partial)
        files = await self._resolve(moment, [one for one in page.trails if one.path < cursor])
        return PastPage(files, [one for one in prefixes if one < cursor], cursor, page.is_partial)

    async def _read(self, moment: Moment, ranges: Sequence[PathRange]) -> list[TrailPage]:
        trash = moment.trash
        if trash is not None:
            depth = CHANGES_USUAL if moment.selection == ALL_CHANGES else CHANGES_MAX
            query = TrailQuery(trash, moment.quorum, moment.number, depth, "none" if trash.is_of_deleted else "all")
            return await self._trails.pages(query, ranges)
        if len(ranges) == 1:
            listings = [await self._lister.page(moment.bucket, *ranges[0], moment.quorum, with_markers=True)]
        else:
            listings = await self._lister.pages(moment.bucket, ranges, moment.quorum, with_markers=True)
        return [
            TrailPage([Trail(path, Record({}, (head,))) for path, head in one.files], one.prefixes, last_name(one))
            for one in listings
        ]

    async def _resolve(self, moment: Moment, trails: Sequence[Trail]) -> list[PastFile]:
        cuts = Cuts() if moment.trash is None else moment.trash.cuts
        timeline = partial(Timeline, cuts=cuts, is_available=moment.quorum.is_available)
        files = [FilePast(one, timeline(one.path, one.head, one.entries), moment) for one in trails]
        if moment.selection != ALL_CHANGES:
            files = await self._with_undos(moment, files)
        seeks = [seek for file in files if (seek := file.seek) is not None]
        found = await self._versions.find(moment.bucket, seeks, 1, moment.quorum)
        newest = {seek.path: some for seek, some in zip(seeks, found, strict=True)}
        return [file.past(newest.get(file.trail.path)) for file in files]

    async def _with_undos(self, moment: Moment, files: Sequence[FilePast]) -> list[FilePast]:
        """Choose the changes to undo in each file, and the moment before them."""
        made = await self._versions_since(moment, files)
        chosen = []
        for file in files:
            changes = [*file.timeline.changes(moment.number), *made.get(file.trail.path, ()), *file.unknown_changes]
            undo = moment.selection.undo(
                sorted(changes, key=lambda one: one.stamp or Stamp(one.time, ""), reverse=True)
            )
            if moment.selection.is_deletes_only and file.trail.head.files:
                undo = Undo()
            until = None if undo.first is None else undo.first.time - 1
            chosen.append(file._replace(moment=moment._replace(until=until), undo=undo))
        return chosen

    async def _versions_since(self, moment: Moment, files: Sequence[FilePast]) -> dict[str, list[Change]]:
        """Return {path: the changes since then that made versions which still exist}."""
        heads = {
            file.trail.path: file.head for file in files if file.head is not None and file.head.history is not None
        }
        seeks = [Seek(path, head) for path, head in heads.items() if head.number > moment.number]
        made: dict[str, list[Change]] = {}
        for limit in CHANGES_USUAL, CHANGES_MAX:
            for seek, found in zip(
                seeks, await self._versions.find(moment.bucket, seeks, limit, moment.quorum), strict=True
            ):
                since = [one.version for one in found if one.version.number > moment.number]
                made[seek.path] = [Change(one.number, one.provenance, one.is_marker) for one in since]
            seeks = [seek for seek in seeks if len(made[seek.path]) == limit]
        for seek in seeks:
            made[seek.path].append(Change(made[seek.path][-1].time - 1, None))
        return made

    async def _search(self, moment: Moment, folders: Sequence[str], start: bytes) -> tuple[list[str], str | None]:
        """Return the folders that had a file, and a cursor in the first one whose search is unfinished, if any."""
        found: list[str] = []
        pending = [PathRange(folder, "", start, 1) for folder in folders]
        # The first round takes all folders, so each unfinished one has a position of its own.
        count = len(pending)
        for _ in range(SEARCH_ROUNDS_MAX if pending else 0):
            ranges = pending[:count]
            unfinished: list[PathRange] = []
            pages = await self._read(moment, ranges)
            files = await self._resolve(moment, [trail for page in pages for trail in page.trails])
            existing = {one.path for one in files if one.may_have_existed}
            for paths, page in zip(ranges, pages, strict=True):
                if any(trail.path in existing for trail in page.trails):
                    found.append(paths.prefix)
                elif page.last is not None:
                    limit = min(paths.limit * SEARCH_GROWTH, SEARCHED_HEADS_MAX)
                    unfinished.append(paths._replace(after=page.last.encode() or paths.after, limit=limit))
            pending[:count] = unfinished
            if not pending:
                break
            count = SEARCHED_HEADS_MAX // pending[0].limit
        if not pending:
            return sorted(found), None
        return sorted(found), max(pending[0].after, pending[0].prefix.encode()).decode() + _SEARCHING

    async def ended(self, moment: Moment, paths: PathRange) -> PastPage:
        """Return the versions that the trash has in a range, as one `PastFile` each, by path and newest first.

        Of each file, these are the newest CHANGES_MAX since the moment, and a few before it.
        """
        trash = moment.trash
        assert trash is not None
        query = TrailQuery(
            trash, moment.quorum, moment.number, CHANGES_MAX, "none" if trash.is_of_deleted else "trashed"
        )
        (page,) = await self._trails.pages(query, [paths])
        files = [
            PastFile(path, None, listed_entry(path, kept), is_unavailable=False, entry=trash.entry(path, kept.entry_id))
            for path, head, entries, _ in page.trails
            for kept in Timeline(path, head, entries, trash.cuts).ended_versions()
        ]
        return PastPage(files, page.prefixes, page.last, page.is_partial)
