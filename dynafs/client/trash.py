"""Requests about the trash of a bucket."""

from dynafs.api.trash import BucketTrash, BucketTrashes, EmptiedTrash, TrashChange, TrashEmptying
from dynafs.client.requests.connection import Connection, encoded
from dynafs.client.requests.pages import pages
from dynafs.client.requests.urls import quoted


class TrashCalls(Connection):
    """Requests about trashes. Each raises the same errors as `request`.

    For operators, a name that no bucket has means the last bucket that had it, and `bucket_id` any deleted one.
    """

    async def trash(self, bucket: str, *, bucket_id: str | None = None) -> BucketTrash:
        """Return the size of a bucket's trash, its time, and how far back it is complete."""
        return await self.json("GET", _target(bucket, bucket_id), BucketTrash)

    async def trashes(self) -> list[BucketTrash]:
        """Return the trashes of all buckets that the key may see."""
        return [one async for page in pages(self, "/v1/trash", {}, BucketTrashes) for one in page.trashes]

    async def set_trash(
        self, bucket: str, keep_s: int | None, *, may_shorten: bool = True, bucket_id: str | None = None
    ) -> BucketTrash:
        """Set how long a bucket's trash keeps versions: 0 turns it off, and None stands for the nodes' setting.

        Only operators may shorten it, which permanently erases what is older. Without `may_shorten`, that is refused.
        """
        body = encoded(TrashChange(keep_s, may_shorten))
        return await self.json("PUT", _target(bucket, bucket_id), BucketTrash, data=body)

    async def empty_trash(
        self, bucket: str, path: str = "", *, dry_run: bool = False, bucket_id: str | None = None
    ) -> EmptiedTrash:
        """Permanently erase a bucket's trash, or what it has of one object or folder. Only operators may."""
        quoted(path, "path")
        body = encoded(TrashEmptying(path, dry_run))
        return await self.json("POST", _target(bucket, bucket_id, "/empty"), EmptiedTrash, data=body)


def _target(bucket: str, bucket_id: str | None, action: str = "") -> str:
    # `request` would leave an empty id out of its query, and so reach another bucket's trash.
    query = "" if bucket_id is None else f"?bucket_id={quoted(bucket_id, 'bucket_id')}"
    return f"/v1/buckets/{quoted(bucket, 'bucket')}/trash{action}{query}"
