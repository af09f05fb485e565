"""Requests about what is public."""

from collections.abc import Callable

from dynafs.api.public import PublicClosure, PublicEntries
from dynafs.client.requests.connection import Connection
from dynafs.client.requests.urls import quoted


class PublicCalls(Connection):
    """`bucket` is None for all buckets. Each raises DynafsError as `request` does."""

    async def public_access(self, bucket: str | None = None) -> PublicEntries:
        """Return every ACL, grant and statement that admits requests without a key."""
        return await self.json("GET", _path(bucket), PublicEntries)

    async def close_public_access(
        self,
        bucket: str | None = None,
        *,
        dry_run: bool = False,
        on_progress: Callable[[PublicClosure], object] | None = None,
    ) -> PublicClosure:
        """End all that `public_access` returns. It is safe to repeat.

        on_progress: gets what each request has changed, which remains if a later one fails.
        """
        parts: list[PublicClosure] = []
        while not parts or not parts[-1].is_complete:
            query = {"dry_run": "true" if dry_run else ""}
            parts.append(await self.json("POST", f"{_path(bucket)}/close", PublicClosure, query=query))
            if on_progress is not None:
                on_progress(parts[-1])
        return PublicClosure.joined(parts, is_complete=True)


def _path(bucket: str | None) -> str:
    return "/v1/public" if bucket is None else f"/v1/buckets/{quoted(bucket, 'bucket')}/public"
