"""Buckets: making and describing one, and listing buckets and files."""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress

import msgspec
from aiohttp import web
from msgspec import UNSET

from dynafs.api.buckets import Bucket, Buckets, NewBucket, QuorumChange
from dynafs.api.files import BucketPage, FilePage
from dynafs.api.headers import FIND_LOST
from dynafs.api.sizes import parse_size_bytes
from dynafs.core.access import Action, BucketRight
from dynafs.core.access.policy.bucket_rules import rules_of
from dynafs.core.access.policy.visitors import admits_visitors
from dynafs.core.files import FileName, StoredPolicy
from dynafs.core.files.cors import SETTING as CORS
from dynafs.core.files.cors import Cors
from dynafs.core.files.lifecycle import NO_RULES, Lifecycle
from dynafs.core.files.lifecycle import SETTING as LIFECYCLE
from dynafs.core.files.name import check_bucket, common_prefix
from dynafs.core.files.quota import COUNTS_UPLOADS, Quota
from dynafs.core.files.versioning import Versioning, versioning_of
from dynafs.core.files.website import SETTING as WEBSITE
from dynafs.errors import BucketExists, NotFound, ReadQuorumLost, RequestInvalid
from dynafs.http.access.callers import made_by
from dynafs.http.access.conditions import (
    listing_facts,
)
from dynafs.http.access.listing_slot import in_listing_slot
from dynafs.http.access.permissions import Access
from dynafs.http.headers.fields import write_condition_of
from dynafs.http.native.cursors import cursor_of, position_of
from dynafs.http.native.history.past import past_page
from dynafs.http.native.permissions import as_listed
from dynafs.http.native.queries import BucketsQuery, FilesQuery, ListingQuery, QuotaQuery
from dynafs.http.responses import json_response, listed_file
from dynafs.http.routing.parameters import NoQuery, decoded
from dynafs.http.routing.route import Call
from dynafs.http.website.hosts import SiteHosts
from dynafs.local.ports import Usage
from dynafs.objects.catalog.bucket_settings import setting_etag
from dynafs.objects.catalog.tolerance import tolerance_of
from dynafs.objects.catalog.versions import start_after
from dynafs.objects.gateway import QuorumOverride
from dynafs.services import Services


def bucket_name(rest: str) -> str:
    """Return the bucket that BUCKET or BUCKET/SETTING, still percent-encoded, names. Raises NameInvalid."""
    return check_bucket(decoded(rest.partition("/")[0], "bucket"))


class BucketRoutes:
    """Makes, describes and lists buckets."""

    def __init__(self, services: Services) -> None:
        self._services = services
        self._rows_max = services.settings.limits.listing_rows_max
        self._sites = SiteHosts(services.settings)

    async def make(self, call: Call[str, NoQuery, NewBucket]) -> web.StreamResponse:
        """Make a bucket with a policy of its own."""
        buckets = self._services.buckets
        caller = call.caller
        default = buckets.default
        headers = call.request.headers
        must_be_new = write_condition_of(headers) is not None
        if must_be_new and ("If-Match" in headers or headers["If-None-Match"] != "*"):
            raise RequestInvalid("If-None-Match", "a bucket has no ETag, so the only condition is If-None-Match: *")
        with suppress(NotFound):
            # The request that made a bucket can be repeated after the default has changed.
            existing = await buckets.find(call.target)
            default = msgspec.structs.replace(default, chunk_size_bytes=existing.chunk_size_bytes)
            await call.access.require(Action.RECREATE_BUCKET, call.target)
            if must_be_new:
                raise BucketExists(f"there is already a bucket named {call.target}", bucket=call.target)
        given = {name: value for name, value in msgspec.structs.asdict(call.body).items() if value is not UNSET}
        await buckets.make(call.target, msgspec.structs.replace(default, **given), made_by(caller, call.target))
        await call.access.require(Action.RECREATE_BUCKET, call.target)
        return json_response(await _visible(call.access, await self._describe_one(call.target)), 201)

    async def show(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Describe a bucket."""
        return json_response(await _visible(call.access, await self._describe_one(call.target)))

    async def show_all(self, call: Call[None, BucketsQuery, None]) -> web.StreamResponse:
        """Describe the buckets that the caller may read, a page at a time."""
        names, cursor = await self.names(call.access, call.query.cursor, call.query.limit)
        return json_response(
            Buckets([await _visible(call.access, one) for one in await self._describe(names, {})], cursor)
        )

    async def limit(self, call: Call[str, QuotaQuery, Quota]) -> web.StreamResponse:
        """Replace a bucket's quota."""
        quota = call.body
        if call.query.size is not None:
            if quota.size_bytes_max is not None:
                raise RequestInvalid("size", "give either this or size_bytes_max")
            quota = msgspec.structs.replace(quota, size_bytes_max=parse_size_bytes(call.query.size))
            call.request.details = quota
        if (counts_uploads := call.query.count_uploads) is not None:
            call.request.details = {**msgspec.structs.asdict(quota), COUNTS_UPLOADS: counts_uploads}
        condition = write_condition_of(call.request.headers)
        await self._services.quotas.set(call.target, quota, counts_uploads=counts_uploads, only_if=condition)
        return json_response(await self._describe_one(call.target))

    async def set_quorum(self, call: Call[str, NoQuery, QuorumChange]) -> web.StreamResponse:
        """Change a bucket's R and W."""
        await self._services.bucket_quorums.change(call.target, call.body.r, call.body.w)
        return json_response(await self._describe_one(call.target))

    async def set_lifecycle(self, call: Call[str, NoQuery, Lifecycle]) -> web.StreamResponse:
        """Replace the rules that delete a bucket's files."""
        condition = write_condition_of(call.request.headers)
        await self._services.lifecycle.set(call.target, call.body, condition)
        return json_response(await self._describe_one(call.target))

    async def show_lifecycle(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Show a bucket's lifecycle rules."""
        return await self._show_rules(call.target, LIFECYCLE, Lifecycle.of)

    async def show_cors(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Show a bucket's CORS rules."""
        return await self._show_rules(call.target, CORS, Cors.of)

    async def set_cors(self, call: Call[str, NoQuery, Cors]) -> web.StreamResponse:
        """Replace a bucket's CORS rules."""
        call.body.check()
        condition = write_condition_of(call.request.headers)
        await self._services.bucket_settings.change(call.target, CORS, call.body.stored, condition)
        return json_response(call.body)

    async def _show_rules(
        self, bucket: str, setting: str, decode: Callable[[Mapping[str, str]], Lifecycle | Cors]
    ) -> web.StreamResponse:
        """Read past the cache and add an ETag, so that an editor overwrites no rule that it has not seen."""
        settings = await self._services.bucket_settings.read(bucket)
        return json_response(decode(settings), headers={"ETag": f'"{setting_etag(settings, setting)}"'})

    async def _describe_one(self, name: str) -> Bucket:
        """Read past the caches while there is a quorum, because clients edit what they are shown."""
        fresh = {}
        with suppress(ReadQuorumLost, NotFound):
            fresh[name] = await self._services.bucket_settings.read(name)
        for found in await self._describe([name], fresh):
            return found
        raise NotFound("bucket", name)

    async def _describe(self, names: Sequence[str], fresh: Mapping[str, Mapping[str, str]]) -> list[Bucket]:
        """Describe the buckets with these names, leaving out those that do not exist.

        fresh: settings that have just been read, by bucket. They are used instead of the cached ones.
        """
        services = self._services
        policies = await asyncio.gather(*map(services.buckets.find, names), return_exceptions=True)
        quotas = await asyncio.gather(*map(services.quotas.find, names))
        cached = await asyncio.gather(*map(services.bucket_settings.shown, names))
        usages: Sequence[Usage | None]
        try:
            usages = await services.usage.read(names)
        except ReadQuorumLost:
            usages = [None] * len(names)
        rights: Sequence[tuple[BucketRight, ...] | None]
        try:
            rights = await services.public_access.shown(names)
            everyone = await services.bucket_access.everyone()
        except ReadQuorumLost:
            rights = [None] * len(names)
            everyone = None
        found = []
        for number, (name, policy) in enumerate(zip(names, policies, strict=True)):
            if isinstance(policy, StoredPolicy):
                files, size_bytes = usages[number] or (None, None)
                versioning = await self._versioning(name)
                settings = fresh[name] if name in fresh else cached[number]
                access_rules = rules_of(name, settings)
                found.append(
                    Bucket(
                        name,
                        services.buckets.in_effect(policy),
                        Quota.of(settings) if name in fresh else quotas[number],
                        files,
                        size_bytes,
                        Lifecycle.of(settings),
                        rights[number],
                        versioning.status,
                        versioning.object_lock,
                        has_public_folders=bool(everyone and everyone.folders_in(name)),
                        has_public_policy=admits_visitors(name, access_rules),
                        has_deny=access_rules.has_deny,
                        has_public_files=access_rules.has_public_files,
                        website_urls=self._sites.urls(name) if WEBSITE in settings else UNSET,
                        quota_counts_uploads=COUNTS_UPLOADS in settings,
                        tolerance=tolerance_of(services.cluster, services.buckets, policy),
                    )
                )
            elif not isinstance(policy, NotFound):
                raise policy
        return found

    async def _versioning(self, name: str) -> Versioning:
        """Return the last known configuration, so that a bucket is described even without a read quorum."""
        services = self._services
        return services.buckets.cached_versioning(name) or versioning_of(await services.bucket_settings.shown(name))

    async def delete(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Delete an empty bucket."""
        await self._services.bucket_deleter.delete(call.target)
        return web.Response(status=204)

    async def list_buckets(self, call: Call[None, ListingQuery, None]) -> web.StreamResponse:
        """List the names of the buckets that the caller may read, a page at a time."""
        query = call.query
        limit = query.limit or self._rows_max
        names, cursor = await self.names(call.access, query.cursor, limit, query.prefix, query.delimiter)
        prefixes = [name for name in names if common_prefix(name, query.prefix, query.delimiter)]
        return json_response(BucketPage(sorted({*names} - {*prefixes}), cursor, prefixes))

    async def names(
        self, access: Access, cursor: str, limit: int, prefix: str = "", delimiter: str = ""
    ) -> tuple[list[str], str | None]:
        """Return a page of the buckets that a caller may read, folded, and the cursor of the next page."""
        after: bytes | None = position_of(cursor)
        rows = limit
        names: list[str] = []
        while after is not None and len(names) < limit:
            # Folded only here, because a prefix must not tell of buckets that the caller may not read.
            page = await self._services.gateway.list_buckets(prefix, "", after, rows)
            listed = await self._services.authorizer.listed(access.key, page.files, access.context)
            names = list(dict.fromkeys([*names, *(common_prefix(one, prefix, delimiter) or one for one, _ in listed)]))
            after = page.after
            rows = self._rows_max
        # The cursor must not name a bucket that the caller may not read, either.
        last = None if after is None and len(names) <= limit else start_after(names[limit - 1], prefix, delimiter)
        return names[:limit], cursor_of(last)

    @in_listing_slot
    async def list_files(self, call: Call[str, FilesQuery, None]) -> web.StreamResponse:
        """List a bucket's files, a page at a time."""
        services = self._services
        bucket = call.target
        query = call.query
        limit = query.limit or self._rows_max
        access = call.access.given(listing_facts(query.delimiter, query.limit))
        if query.at is not None or query.deleted:
            return json_response(await past_page(access, bucket, query, limit))
        await access.require(Action.LIST_FILES, bucket, query.prefix)
        quorum = QuorumOverride(query.r, None, query.consistency)
        after = position_of(query.cursor)
        page = await services.gateway.list(bucket, query.prefix, query.delimiter, after, limit, quorum)
        rows = page.files
        end = page.after
        lost: list[str] = []
        is_asked = call.request.headers.get(FIND_LOST) == "true" and not query.delimiter
        if is_asked and rows and await services.knows_of_losses():
            last = FileName(bucket, rows[-1][0])
            found, checked = await services.loss_search.between(FileName(bucket, rows[0][0]), last)
            if checked != last.path:
                rows = [row for row in rows if row[0] <= checked]
                end = start_after(checked, query.prefix, "")
            lost = [path for path, _ in rows if path in found]
        if await access.differs_by_file(bucket):
            rows = [(path, await as_listed(access, Action.LIST_FILES, bucket, path, one)) for path, one in rows]
        files = [listed_file(path, version, page.siblings.get(path, 0)) for path, version in rows]
        return json_response(FilePage(bucket, files, page.prefixes, cursor_of(end), lost=lost))


async def _visible(access: Access, bucket: Bucket) -> Bucket:
    """Return a description without what would tell the user of one folder about the others."""
    if not await access.allows(Action.LIST_FILES, bucket.bucket, ""):
        bucket = msgspec.structs.replace(bucket, files=None, size_bytes=None)
        shows_rules = await access.allows(Action.GET_LIFECYCLE, bucket.bucket)
    else:
        shows_rules = await access.includes(Action.LIST_FILES, Action.GET_LIFECYCLE, bucket.bucket, "")
    return bucket if shows_rules else msgspec.structs.replace(bucket, lifecycle=NO_RULES)
