"""Requests about links to folders."""

from dynafs.api.links import Link, Links, NewLink
from dynafs.client.requests.connection import Connection, encoded
from dynafs.client.requests.urls import quoted
from dynafs.core.access.signed_url import LIFETIME_S_MAX


class LinkCalls(Connection):
    """Requests about links to folders. Each raises the same errors as `request`."""

    async def create_link(
        self, bucket: str, folder: str = "", *, lasts_s: int = LIFETIME_S_MAX, upload_bytes: int = 0
    ) -> Link:
        """Make a link to a page on which anyone can read a folder. Its `url` follows the address of a node.

        upload_bytes: let visitors add files up to this total instead.
        """
        wanted = NewLink(bucket=bucket, folder=folder, lasts_s=lasts_s, upload_bytes=upload_bytes)
        return await self.json("POST", "/v1/links", Link, data=encoded(wanted), statuses=(201,))

    async def links(self, bucket: str | None = None) -> list[Link]:
        """Return the links that the caller has made or administers, in one bucket or in all."""
        return (await self.json("GET", "/v1/links", Links, query={"bucket": bucket or ""})).links

    async def revoke_link(self, link_id: str) -> None:
        """End a link."""
        async with self.request("DELETE", f"/v1/links/{quoted(link_id, 'link')}", statuses=(204,)):
            return
