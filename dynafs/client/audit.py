"""Searching the audit logs."""

from collections.abc import Callable

from dynafs.api.operating.audit_search import PAGE_MATCHES_MAX, AuditPage
from dynafs.api.times import any_ms, iso_time
from dynafs.client.requests.connection import Connection
from dynafs.client.versions import Time, now_ms
from dynafs.errors import RequestInvalid


class AuditCalls(Connection):
    """Searches of the audit logs, which need the permission `operate` and raise the same errors as `request`."""

    async def audit(
        self,
        bucket: str = "",
        path: str = "",
        *,
        name: str = "",
        prefix: str = "",
        key: str = "",
        operation: str = "",
        client: str = "",
        since: Time | None = None,
        until: Time | None = None,
        limit: int = 100,
        cursor: str = "",
        on_progress: Callable[[AuditPage], object] | None = None,
    ) -> AuditPage:
        """Return up to `limit` matching entries from the audit logs of all nodes, newest first.

        Matches may be missing if the result has `warnings`.

        name: instead of a bucket, a path and a prefix: an object or a folder, where `*` is any text. Unless it begins
            with a bucket, it may lie anywhere.
        key: the id or name of an access key or a session.
        operation: names of operations, or classes such as "delete", separated by commas.
        client: an IP address or a network.
        since, until: the period to search. A time without a zone is local time.
        cursor: the cursor of an earlier result, to continue that search with the same filters.
        on_progress: called with the result so far before each further page is fetched.
        """
        query = {"bucket": bucket, "path": path, "prefix": prefix, "key": key, "operation": operation, "client": client}
        query |= {"name": name} if name else {}
        for field, text in query.items():
            if text.encode(errors="replace").decode() != text:
                raise RequestInvalid(field, "it is not valid UTF-8")
        for field, moment in (("since", since), ("until", until)):
            if moment is not None:
                query[field] = iso_time(any_ms(moment, now_ms(), field=field))
        found = await self._audit_page({"cursor": cursor} if cursor else query, limit)
        while found.cursor is not None and len(found.matches) < limit:
            if on_progress is not None:
                on_progress(found)
            found = found.followed_by(await self._audit_page({"cursor": found.cursor}, limit - len(found.matches)))
        return found

    async def _audit_page(self, query: dict[str, str], limit: int) -> AuditPage:
        query = query | {"limit": str(min(limit, PAGE_MATCHES_MAX))}
        return await self.json("GET", "/v1/audit/search", AuditPage, query=query)
