"""Searching the audit logs."""

from collections.abc import Callable

from dynafs.api.operating.audit_search import PAGE_MATCHES_MAX, AuditPage
from dynafs.api.times import any_ms, iso_time
from dynafs.client.requests.connection import Connection
from dynafs.client.versions import Time, now_ms
from dynafs.errors import RequestInvalid, ServerRefused


class AuditCalls(Connection):
    """Needs the permission `operate`. Raises DynafsError as `request` does."""

    async def audit(
        self,
        bucket: str = "",
        path: str = "",
        *,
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
        """Return up to `limit` entries of all nodes, the newest first. Matches may be missing if there are `warnings`.

        key: id or name of a key or session. operation: classes such as "delete", or names, separated by commas. client:
        an IP address or network. since, until: in local time unless they have a zone. cursor: of an earlier result,
        which it continues with the same filters. on_progress: gets the result so far.
        """
        query = {"bucket": bucket, "path": path, "prefix": prefix, "key": key, "operation": operation, "client": client}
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
        try:
            return await self.json("GET", "/v1/audit/search", AuditPage, query=query)
        except ServerRefused as error:
            if error.status == 404:
                error.add_note("this node is too old to search audit logs: upgrade it, or ask another one")
            raise
