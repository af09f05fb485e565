"""Searching for objects."""

from collections.abc import AsyncIterator, Callable, Mapping
from functools import partial

import msgspec

from dynafs.api.search import FOUND_MAX, FoundFile, FoundPage, Search
from dynafs.api.sizes import parse_size_bytes
from dynafs.api.times import any_ms
from dynafs.client.requests.connection import Connection, encoded
from dynafs.client.requests.retries import with_retries
from dynafs.client.requests.urls import quoted
from dynafs.client.versions import Time, now_ms
from dynafs.core.files.criteria import Sort
from dynafs.errors import AnswerUnexpected, RequestInvalid


class SearchCalls(Connection):
    """Searches that run on the nodes."""

    async def find(
        self,
        bucket: str | None = None,
        prefix: str = "",
        *,
        name: str = "",
        ignore_case: bool = False,
        larger: int | str | None = None,
        smaller: int | str | None = None,
        newer: Time | None = None,
        older: Time | None = None,
        tags: Mapping[str, str | None] | None = None,
        metadata: Mapping[str, str | None] | None = None,
        deleted: bool = False,
        sort: Sort | None = None,
        reverse: bool = False,
        limit: int | None = None,
        on_page: Callable[[FoundPage], object] = lambda _: None,
    ) -> AsyncIterator[FoundFile]:
        """Yield the objects that meet all conditions, by name. Without a bucket, all of the caller's are searched.

        name: a shell pattern for the last part of the path; with a slash, for the whole path.
        larger, smaller: a number of bytes, or text such as "1GiB".
        newer, older: a datetime, or text such as "2h" or "2026-12-24".
        tags, metadata: the values that an object must have; None stands for any value.
        deleted: search the deleted objects that can be brought back. Times are then those of the deletes.
        sort: yield the largest or the newest first, once the search has ended; with `reverse`, last.
        on_page: called with each page, whose `searched` tells the progress.
        """
        if limit is not None and limit < 1:
            raise RequestInvalid("limit", "use a number of at least 1")
        search = _checked(
            prefix=prefix,
            name=name,
            ignore_case=ignore_case,
            larger_bytes=parse_size_bytes(larger, "larger") if isinstance(larger, str) else larger,
            smaller_bytes=parse_size_bytes(smaller, "smaller") if isinstance(smaller, str) else smaller,
            newer_unix_ms=None if newer is None else any_ms(newer, now_ms(), field="newer"),
            older_unix_ms=None if older is None else any_ms(older, now_ms(), field="older"),
            tags=dict(tags or {}),
            metadata=dict(metadata or {}),
            deleted=deleted,
            sort=sort,
            reverse=reverse,
            limit=min(limit or FOUND_MAX, FOUND_MAX),
        )
        # Nodes cannot sort out more than a page.
        is_long = sort and (limit is None or limit > FOUND_MAX)
        sent = msgspec.structs.replace(search, sort=None, reverse=False) if is_long else search
        pages = self._found_pages(bucket, sent, on_page)
        async for one in _best(pages, search, limit) if sort else _first(pages, limit):
            yield one

    async def _found_pages(
        self, bucket: str | None, search: Search, on_page: Callable[[FoundPage], object]
    ) -> AsyncIterator[list[FoundFile]]:
        target = "/v1/find" if bucket is None else f"/v1/find/{quoted(bucket, 'bucket')}"
        while True:
            ask = partial(self.json, "POST", target, FoundPage, data=encoded(search))
            # A search that is under way outlasts the restart of a node.
            page = await (with_retries(ask) if search.cursor else ask())
            on_page(page)
            yield page.files
            if page.cursor is None:
                return
            if page.cursor in ("", search.cursor):
                raise AnswerUnexpected(
                    f"unexpected response from {self.url}: the search does not advance", url=self.url
                )
            search = msgspec.structs.replace(search, cursor=page.cursor)


def _checked(**fields: object) -> Search:
    try:
        return msgspec.convert(fields, Search)
    except msgspec.ValidationError as error:
        raise RequestInvalid("search", str(error)) from None


async def _first(pages: AsyncIterator[list[FoundFile]], limit: int | None) -> AsyncIterator[FoundFile]:
    async for files in pages:
        for one in files[:limit]:
            yield one
        if limit is not None and (limit := limit - len(files)) <= 0:
            return


async def _best(pages: AsyncIterator[list[FoundFile]], search: Search, limit: int | None) -> AsyncIterator[FoundFile]:
    best: list[FoundFile] = []
    async for files in pages:
        best += files
        if limit is not None and len(best) > 2 * limit:
            best = sorted(best, key=search.place_of)[:limit]
    for one in sorted(best, key=search.place_of)[:limit]:
        yield one
