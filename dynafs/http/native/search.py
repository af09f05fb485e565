"""Searches: pages over one bucket or all, within what the caller may list and read."""

from collections.abc import AsyncGenerator
from contextlib import aclosing, suppress
from functools import partial
from typing import NamedTuple

from aiohttp import web
from msgspec import UNSET
from msgspec.structs import astuple, replace

from dynafs.api.search import FoundFile, FoundPage, Search
from dynafs.core.access import Action
from dynafs.core.access.derived import limit_of
from dynafs.core.files import Version
from dynafs.core.files.criteria import Criteria
from dynafs.core.files.version import TAGS_FIELD
from dynafs.errors import BucketStateInvalid, Forbidden, NotFound, RequestInvalid
from dynafs.http.access.conditions import listing_facts
from dynafs.http.access.listing_slot import in_listing_slot
from dynafs.http.access.permissions import Access
from dynafs.http.native.cursors import cursor_of, resumed
from dynafs.http.native.history.trash_access import as_listed_version, ending, shows_version_tags, visible_trash
from dynafs.http.native.permissions import as_listed
from dynafs.http.responses import json_response, listed_file
from dynafs.http.routing.parameters import NoQuery
from dynafs.http.routing.route import Call
from dynafs.objects.gateway.search import Match, Scope
from dynafs.services import Services

#: A page begins no further step after this time, so that clients can show progress.
PAGE_S = 0.5
#: Nor does it with so many objects, since most of a further step's might not fit.
ENOUGH_FILES = 100


class _Position(NamedTuple):
    """The bucket and the prefix in which a search goes on, and the last path that it has searched there."""

    bucket: str = ""
    prefix: str = ""
    after: str = ""


class _Draft:
    """A page while its steps fill it."""

    def __init__(self, call: Call[str | None, NoQuery, Search]) -> None:
        self._client = call.request.client
        self._search = call.body
        self._services = call.access.services
        self._ends_s = self._services.clock.monotonic_s() + PAGE_S
        fields = {name: getattr(call.body, name) for name in Criteria.__struct_fields__}
        fields["metadata"] = {name.lower(): value for name, value in call.body.metadata.items()}
        self._criteria = Criteria(**fields)
        self._files: list[FoundFile] = []
        self._searched = 0
        self._unavailable: list[str] = []

    @property
    def is_due(self) -> bool:
        """Whether the page should be sent now."""
        count = len(self._unavailable) + (0 if self._search.sort else len(self._files))
        is_full = count >= min(self._search.limit, ENOUGH_FILES)
        return is_full or self._client.has_left or self._services.clock.monotonic_s() >= self._ends_s

    async def fill(self, scope: Scope, after: str) -> str | None:
        """Search until the page is due; return the last path that it covers, None at the end of the scope."""
        limit = self._search.limit
        while True:
            step = await self._services.search.step(scope, self._criteria, after, limit)
            self._searched += step.searched
            self._files += [_found(scope, one) for one in step.matches]
            last = step.last
            if self._search.sort:
                self._files.sort(key=self._search.place_of)
            elif len(self._files) > limit:
                last = self._files[limit - 1].path
            del self._files[limit:]
            self._unavailable += [f"{scope.bucket}/{one}" for one in step.unavailable if last is None or one <= last]
            if last is None or self.is_due:
                return last
            after = last

    def response(self, position: _Position | None) -> web.Response:
        """Return the page, given where the next one begins."""
        return json_response(FoundPage(self._files, cursor_of(position), self._searched, self._unavailable))


class SearchRoutes:
    """Finds objects."""

    def __init__(self, services: Services) -> None:
        self._services = services

    @in_listing_slot
    async def find(self, call: Call[str | None, NoQuery, Search]) -> web.StreamResponse:
        """Return one page of a search in a bucket, or in all."""
        search = call.body
        if search.reverse and not search.sort:
            raise RequestInvalid("reverse", "it applies to a sorted search; add sort")
        access = call.access.given(listing_facts("", search.limit))
        draft = _Draft(call)
        has_begun = False
        async with aclosing(_starts(access, search, call.target)) as starts:
            async for start in starts:
                if has_begun and draft.is_due:
                    return draft.response(start)
                has_begun = True
                # Of all buckets, those are left out that have gone since, or have nothing for this caller.
                with suppress(*() if call.target else (NotFound, Forbidden, BucketStateInvalid)):
                    last = await draft.fill(await _scope(access.for_one_file(), search, start), start.after)
                    if last is not None:
                        return draft.response(start._replace(after=last))
        return draft.response(None)


async def _starts(access: Access, search: Search, bucket: str | None) -> AsyncGenerator[_Position]:
    """Yield where the search goes on in each bucket, or in each folder of a caller who is confined to some."""
    cursor = resumed(search.cursor, _Position())
    if bucket is None:
        async for row in access.services.gateway.all_buckets(cursor.bucket):
            for name, _ in await access.services.authorizer.listed(access.key, [row], access.context):
                async for start in _starts(access, search, name):
                    yield start
        return
    prefixes = [search.prefix]
    # The name of a public folder may be all that keeps strangers from it.
    if not access.key.is_anonymous and not await access.allows(_listing(search), bucket, search.prefix):
        folders = await access.services.authorizer.folders(access.key, bucket, access.context, _listing(search))
        prefixes = [one for one in folders if one.startswith(search.prefix)] or prefixes
    for prefix in prefixes:
        if (bucket, prefix) >= cursor[:2]:
            yield max(_Position(bucket, prefix), cursor)


def _listing(search: Search) -> Action:
    return Action.LIST_VERSIONS if search.deleted else Action.LIST_FILES


async def _scope(access: Access, search: Search, start: _Position) -> Scope:
    """Authorize the listing that a search amounts to."""
    bucket, prefix, _ = start
    await access.require(_listing(search), bucket, prefix)
    trash = await visible_trash(access, bucket, Action.LIST_FILES, prefix) if search.deleted else None
    scope = Scope(bucket, prefix, search.deleted, trash)
    if search.deleted or not await _reads_all(access, search, scope):
        return scope._replace(visible=partial(_visible, access, scope, with_tags=bool(search.tags)))
    return scope


async def _reads_all(access: Access, search: Search, scope: Scope) -> bool:
    """Return whether the caller is sure to see the metadata of every object in a scope, and the tags if they matter."""
    needed = [Action.GET_FILE_TAGS] if search.tags else []
    needed += [Action.GET_FILE] if await access.differs_by_file(scope.bucket) else []
    authorizer = access.services.authorizer
    if limit_of(access.key) or any(one.has_deny for one in await authorizer.policies(access.key, scope.bucket)):
        return False
    # A grant holds for all that begins with a prefix. A statement may not, and public access yields to ACLs.
    decisions = [await authorizer.decide(access.key, one, scope.bucket, scope.prefix, access.context) for one in needed]
    return all(one.is_allowed and one.source in ("operator", "owner", "grant") for one in decisions)


async def _visible(access: Access, scope: Scope, path: str, version: Version, *, with_tags: bool) -> Version:
    """Return a version as a listing shows it, with its tags only if the caller may read them."""
    bucket = scope.bucket
    shown = version
    if scope.is_of_deleted:
        shown = await as_listed_version(access, scope.trash, bucket, path, version)
    elif await access.differs_by_file(bucket):
        shown = await as_listed(access, Action.LIST_FILES, bucket, path, version)
    if not with_tags or TAGS_FIELD not in version.metadata:
        return shown
    if scope.is_of_deleted:
        has_tags = await shows_version_tags(access, scope.trash, bucket, path, version)
    else:
        has_tags = await access.allows(Action.GET_FILE_TAGS, bucket, path, file=version)
    return shown if has_tags else replace(shown, metadata=shown.metadata | {TAGS_FIELD: ""})


def _found(scope: Scope, match: Match) -> FoundFile:
    end = match.ending
    ended = UNSET if end is None else ending(end.time, end.by if scope.trash else None, is_delete=end.is_delete)
    listed = replace(listed_file(match.path, match.version, match.siblings), version_id=match.version_id, ended=ended)
    return FoundFile(*astuple(listed), bucket=scope.bucket)
