"""Lists the versions in a bucket, shows its objects as they were at a point in time, and restores that state.

All of these work page by page. Nodes keep nothing between pages: the client sends back the cursor of the previous one.
The module `restore` restores each single object.

A `Moment` is a bucket at a point in time. `PastReader` looks up objects at a moment: for each, `then` is the version
that was current (None if there was none), and `is_unavailable` means that its state at that time was not kept.

Methods look into the trash only if they are given one. The caller must have checked that the client may see it.
"""

import re
from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from types import MappingProxyType
from typing import NamedTuple

from msgspec.structs import replace

from dynafs.cluster.coordinator.bulk.waves import WEIGHT_SIZE_BYTES, BulkDeleter, Deletion, Waves
from dynafs.cluster.membership.peer_clocks import PeerClocks
from dynafs.core.access import Action
from dynafs.core.files import FileName, Version
from dynafs.core.files.bucket_fields import created_ms
from dynafs.core.files.history.ids import NULL_ID, NUMBER_MAX, check_version_id, number_of
from dynafs.core.files.lifecycle import Lifecycle
from dynafs.core.files.trash.timeline import Change, described_as
from dynafs.core.files.versioning import UNVERSIONED
from dynafs.core.quorum import ALL_OWNERS, QuorumPolicy
from dynafs.core.wire.messages.listings import PathRange
from dynafs.errors import BucketStateInvalid, Forbidden, NotFound, RequestInvalid, Unauthorized, VersionIsMarker
from dynafs.local.ports import Clock
from dynafs.objects.catalog.bucket_settings import BucketSettings
from dynafs.objects.catalog.buckets import Buckets
from dynafs.objects.catalog.versions import START, ListedVersion, Position, VersionLister, VersionListing, start_after
from dynafs.objects.events.event import Actor, FindActor
from dynafs.objects.gateway.files import FileGateway
from dynafs.objects.gateway.requests import NO_OVERRIDE
from dynafs.objects.gateway.restore import Authorize, ChooseAcl, Restored, RestoreOutcome, Restorer, check_undoable
from dynafs.objects.past.ledgers import Ledgers, Trash
from dynafs.objects.past.moment import Moment, PastFile, no_history
from dynafs.objects.past.point_in_time import PastReader
from dynafs.objects.past.undoing import ALL_CHANGES, Selection

__all__ = [
    "START", "HistoryGateway", "ListedVersion", "PastListing", "Position", "Restore", "RestoreOutcome", "RestorePage",
    "Restored", "VersionListing",
]  # fmt: skip

#: Files in one page of a restore.
RESTORED_FILES_MAX = 1000
#: The weight of a page's first wave, and the most that a file's size adds to its own.
FIRST_WAVE_WEIGHT = 64
WEIGHT_MAX = 4
#: Time after which a page starts no further file.
RESTORE_PAGE_S = 5.0
#: Times that a version is looked up, while it moves from its record into the trash.
READ_ATTEMPTS_MAX = 3
#: When the restore started, and the last path that it has handled.
_RESTORE_CURSOR = re.compile(r"([0-9]{1,16}):(.+)", re.DOTALL)


class PastListing(NamedTuple):
    """One page of the objects at a point in time. It may be short or empty although more pages follow.

    unavailable: the paths whose state at that time was not kept.
    after: the cursor of the next page, None at the end.
    warnings: why the listing may be incomplete.
    changes: {path: the first change that is left out}, if only some are, or else what has put it into the trash.
    """

    versions: list[ListedVersion]
    prefixes: list[str]
    unavailable: list[str]
    after: str | None
    warnings: list[str]
    changes: Mapping[str, Change] = MappingProxyType({})


class Restore(NamedTuple):
    """A request to bring objects back to their state at the time `at_ms`.

    path: empty for the whole bucket, "a/" for a folder, and "a" for both that object and the folder "a/".
    selection: the changes since then to undo.
    trash: that of the bucket, or that of a deleted bucket whose objects are restored into this one.
    version_id: instead of a time, the version to bring back of the one object at `path`.
    started_ms: when the restore began that this one continues.
    """

    bucket: str
    path: str
    at_ms: int
    is_dry_run: bool = False
    actor: FindActor = Actor
    choose_acl: ChooseAcl | None = None
    selection: Selection = ALL_CHANGES
    trash: Trash | None = None
    version_id: str = ""
    started_ms: int | None = None

    @property
    def folder(self) -> str:
        """The prefix of the files below the path."""
        if not self.path:
            return ""
        return self.path.removesuffix("/") + "/"

    @property
    def prefix(self) -> str:
        """What the client must be allowed to list."""
        return self.path if self.version_id else self.folder


class RestorePage(NamedTuple):
    """The results of one page of a restore, in path order. See `PastListing` for `after` and `warnings`."""

    files: list[Restored]
    after: str | None
    warnings: list[str]


class HistoryGateway:
    """Reads and restores earlier versions.

    Methods raise NotFound for a missing bucket, QuorumError and VersionIdInvalid. Those that take a time raise
    BucketStateInvalid if the bucket was never versioned and they get no trash that is on.
    """

    def __init__(
        self,
        buckets: Buckets,
        settings: BucketSettings,
        versions: VersionLister,
        past: PastReader,
        ledgers: Ledgers,
        files: FileGateway,
        bulk: BulkDeleter,
        clock: Clock,
        clocks: PeerClocks,
        tombstone_grace_s: float,
    ) -> None:
        self.trash = ledgers.trash
        self._tombstone_grace_ms = round(1000 * tombstone_grace_s)
        self._buckets = buckets
        self._settings = settings
        self._versions = versions
        self._past = past
        self._files = files
        self._bulk = bulk
        self._clock = clock
        self.now_ms = clocks.median_ms

    async def list_versions(
        self, bucket: str, prefix: str, delimiter: str, after: Position, limit: int
    ) -> VersionListing:
        """Return up to `limit` versions, delete markers and common prefixes. Unversioned files are null versions."""
        return await self._versions.page(bucket, prefix, delimiter, after, limit, await self._quorum(bucket))

    async def list_latest(self, bucket: str, prefix: str, delimiter: str, after: str, limit: int) -> VersionListing:
        """Return a listing that includes deleted files: the current version or delete marker of each path."""
        return await self._versions.latest(bucket, prefix, delimiter, after, limit, await self._quorum(bucket))

    async def versions_of(self, name: FileName, after_id: str, limit: int) -> VersionListing:
        """Return up to `limit` versions of one file after an id; from the newest on if that is empty."""
        return await self._versions.of_file(name, after_id, limit, await self._quorum(name.bucket))

    async def list_at(
        self,
        bucket: str,
        prefix: str,
        delimiter: str,
        after: str,
        limit: int,
        at_ms: int,
        trash: Trash | None = None,
        selection: Selection = ALL_CHANGES,
    ) -> PastListing:
        """Return up to `limit` of the files and common prefixes that existed at a time.

        selection: lists only the files with such changes since then, as they were before those.
        """
        moment = await self.moment(bucket, at_ms, trash, selection)
        page = await self._past.page(moment, prefix, delimiter, after, limit)
        versions = [file.then for file in page.files if file.then is not None]
        unavailable = [file.path for file in page.files if file.is_unavailable]
        warnings = await self._warnings(moment, prefix, page.files, is_partial=page.is_partial)
        changes = {file.path: change for file in page.files if (change := file.ending)}
        return PastListing(versions, page.prefixes, unavailable, page.after, warnings, changes)

    async def list_trashed(self, trash: Trash, prefix: str, delimiter: str, after: str, limit: int) -> VersionListing:
        """Return the versions that the trash has of up to `limit` files after a path, and common prefixes."""
        moment = await self.moment(trash.bucket, 0, trash)
        if moment.trash is None:
            return VersionListing([], [], None)
        page = await self._past.ended(
            moment, PathRange(prefix, delimiter, start_after(after, prefix, delimiter), limit)
        )
        versions = [file.then for file in page.files if file.then is not None]
        return VersionListing(versions, page.prefixes, None if page.after is None else Position(page.after))

    async def trashed_of(self, trash: Trash, path: str) -> VersionListing:
        """Return the versions that the trash has of one file."""
        files = await self._ended(await self.moment(trash.bucket, 0, trash), path)
        return VersionListing([file.then for file in files if file.then is not None], [], None)

    async def last_alike(self, trash: Trash, path: str, version: Version) -> Version:
        """Return the newest version of a file that has the same contents as one in the trash."""
        found = []
        if not trash.is_of_deleted:
            # First, since it may move into the trash meanwhile.
            with suppress(NotFound, VersionIsMarker):
                found.append(await self._files.newest(FileName(trash.bucket, path), NULL_ID))
        found += [one.version for one in (await self.trashed_of(trash, path)).versions]
        return next((one for one in found if one.etag == version.etag), version)

    async def version_of(self, name: FileName, version_id: str, trash: Trash) -> Version:
        """Return the version with an id, from the trash if it has ended. Only then has it an `end`. Raises NotFound."""
        file = await self._by_id(await self.moment(name.bucket, 0, trash), name.path, version_id)
        assert file.then is not None
        return await self._read_entry(trash, file.entry) if file.entry else file.then.version

    async def _by_id(self, moment: Moment, path: str, version_id: str) -> PastFile:
        """Find a version that still exists, with its contents, or else its trash entry. The result has no head."""
        name = FileName.parse(moment.bucket, path)
        if not (moment.trash and moment.trash.is_of_deleted):
            with suppress(NotFound):
                version = replace(await self._files.newest(name, version_id), end=None)
                return PastFile(path, None, ListedVersion.of(path, version, is_latest=False), is_unavailable=False)
        number = 0 if check_version_id(version_id) == NULL_ID else number_of(version_id)
        for file in await self._ended(moment._replace(until=number), path):
            if file.then is not None and file.then.version_id == version_id:
                return file
        raise NotFound("version", f"{version_id} of {name}, also in the trash")

    async def _ended(self, moment: Moment, path: str) -> list[PastFile]:
        if moment.trash is None:
            return []
        page = await self._past.ended(moment, PathRange(path, "", start_after(path, "", "", is_included=True), 1))
        return [file for file in page.files if file.path == path]

    async def _read_entry(self, trash: Trash, entry: FileName) -> Version:
        return (await self._files.read_entry(entry, await self._quorum_of(trash))).files[0]

    async def version_at(self, name: FileName, at_ms: int, trash: Trash | None = None) -> Version:
        """Return the version that was current at a time, with its contents. Only one from the trash has an `end`.

        Raises NotFound: for a "file" if the object did not exist then, and for a "version" if that was not kept.
        """
        moment = await self.moment(name.bucket, at_ms, trash)
        for _ in range(READ_ATTEMPTS_MAX):
            file = await self._past.file(moment, name.path)
            if file is not None and file.error is not None:
                raise file.error
            if file is not None and file.is_unavailable:
                break
            if file is None or file.then is None:
                if moment.trash is None or moment.versioning.is_versioned or moment.is_traceable(name.path):
                    raise NotFound("file", str(name))
                break
            if trash is not None and file.entry is not None:
                return described_as(await self._read_entry(trash, file.entry), file.then.version)
            with suppress(NotFound):
                version = await self._files.newest(name, file.then.version_id)
                if version.upload_id == file.then.version.upload_id:  # a null version may have been replaced meanwhile
                    return described_as(replace(version, end=None), file.then.version)
        raise NotFound("version", f"{name} at that time; it was not kept")

    async def restore(self, wanted: Restore, after: str, limit: int, authorize: Authorize) -> RestorePage:
        """Restore one page of up to `limit` objects. The errors of single objects are in their results.

        after: the cursor of the previous page; empty for the first page.

        Raises RequestInvalid for a malformed cursor, and BucketStateInvalid without a trash or enabled versioning.
        """
        await authorize(Action.LIST_VERSIONS, wanted.bucket, wanted.prefix)
        moment = await self.moment(wanted.bucket, wanted.at_ms, wanted.trash, wanted.selection)
        if moment.trash is None:
            await check_undoable(self._buckets, wanted.bucket)
        started_ms, last_path = _parse_cursor(after)
        started_ms = started_ms or wanted.started_ms
        restorer = Restorer(
            self._files,
            wanted.bucket,
            authorize,
            wanted.is_dry_run,
            started_ms,
            wanted.actor,
            wanted.choose_acl,
            self._buckets,
            moment.trash,
        )
        if wanted.version_id:
            file = await self._by_id(moment, wanted.path, wanted.version_id)
            now = await self._past.file(moment._replace(until=NUMBER_MAX), wanted.path)
            if now is not None:
                file = file._replace(head=now.head, error=now.error)
            return RestorePage([await restorer.restore(file)], None, [])
        # The first page has no `started_ms`. It takes the time that the cursor then carries to all later pages.
        cursor_ms = started_ms or await self.now_ms()
        limit = min(max(limit, 1), RESTORED_FILES_MAX)
        files, _, next_page, is_partial = await self._past.page(moment, wanted.folder, "", last_path, limit)
        # The path "a" also names an object, which the first page restores before the folder "a/".
        may_name_file = not after and wanted.path != wanted.folder
        named_file = await self._past.file(moment, wanted.path) if may_name_file else None
        if named_file:
            with suppress(Forbidden, Unauthorized):  # the user of folder "a/" must not learn of a file "a"
                await authorize(Action.LIST_VERSIONS, wanted.bucket, wanted.path)
                if named_file.entry:
                    await authorize(Action.LIST_FILES, wanted.bucket, wanted.path)
                files.insert(0, named_file)
        warnings = [*await self._warnings(moment, wanted.path, files, is_partial=is_partial), *moment.losses(files)]
        if not (after or files or next_page or moment.is_open_ended or moment.is_traceable(wanted.path)):
            warnings.append(no_history(f"{wanted.bucket}/{wanted.path}".removesuffix("/")))
        results = await self._restore_in_waves(restorer, files[:limit])
        last = next_page if len(results) == len(files) else results[-1].path
        return RestorePage(results, None if last is None else f"{cursor_ms}:{last}", warnings)

    async def _restore_in_waves(self, restorer: Restorer, files: list[PastFile]) -> list[Restored]:
        """Restore as many of the files as a page has time for. The first wave always runs, so it makes progress."""
        results: dict[str, Restored] = {}

        async def restore(file: PastFile) -> None:
            results[file.path] = await restorer.restore(file)

        waves = Waves(self._bulk, FIRST_WAVE_WEIGHT)
        waves.add(
            [Deletion(FileName(restorer.bucket, one.path).key, partial(restore, one), _weight(one)) for one in files]
        )
        deadline_s = self._clock.monotonic_s() + RESTORE_PAGE_S
        while waves.count and not (results and self._clock.monotonic_s() >= deadline_s):
            await waves.run_next()
        return [results[file.path] for file in files[: len(results)]]

    async def created_ms(self, bucket: str) -> int:
        """Return when a bucket was created."""
        return created_ms((await self._buckets.read(bucket)).version)

    async def _quorum(self, bucket: str) -> QuorumPolicy:
        return self._buckets.quorum(await self._buckets.find(bucket), *NO_OVERRIDE)

    async def _quorum_of(self, trash: Trash) -> QuorumPolicy:
        """Any node that took a write of an available bucket may be the only one with it, or with its entry."""
        quorum = trash.former_quorum or await self._quorum(trash.bucket)
        return quorum.asking(r=ALL_OWNERS) if quorum.is_available else quorum

    async def moment(
        self, bucket: str, at_ms: int, trash: Trash | None = None, selection: Selection = ALL_CHANGES
    ) -> Moment:
        """Return a bucket at a time."""
        versioning = UNVERSIONED if trash and trash.is_of_deleted else await self._buckets.versioning(bucket)
        now_ms = self._clock.wall_ms()
        if trash is not None and trash.keep_s:
            reaped_ms = now_ms - self._tombstone_grace_ms
            return Moment(
                trash.bucket, at_ms, versioning, await self._quorum_of(trash), trash, selection, now_ms, reaped_ms
            )
        if not versioning.is_versioned:
            why = f"is off; see `dynafs trash {bucket}`" if trash else "is open only to a key with admin in the bucket"
            raise BucketStateInvalid(
                f"bucket {bucket} has no history, because versioning was never enabled, and its trash {why}"
            )
        return Moment(bucket, at_ms, versioning, await self._quorum(bucket), None, selection, now_ms)

    async def _warnings(self, moment: Moment, prefix: str, files: list[PastFile], *, is_partial: bool) -> list[str]:
        settings = await self._settings.find(moment.bucket) if moment.versioning.is_versioned else {}
        warnings = list(moment.warnings(prefix, files, Lifecycle.of(settings), moment.now_ms))
        return [*warnings, "too few nodes have answered, so objects may be missing"] if is_partial else warnings


def _weight(file: PastFile) -> int:
    """Return a restore's weight in a wave. Inline contents travel with the record, and chunks take further requests."""
    return 1 + (0 if file.then is None else min(file.then.version.size_bytes // WEIGHT_SIZE_BYTES, WEIGHT_MAX))


def _parse_cursor(cursor: str) -> tuple[int | None, str]:
    """Return when a restore started and the last path that it has handled; (None, "") for the first page."""
    if not cursor:
        return None, ""
    match = _RESTORE_CURSOR.fullmatch(cursor)
    if match is None:
        raise RequestInvalid("cursor", "use the cursor of the previous page of this restore")
    return int(match[1]), match[2]
