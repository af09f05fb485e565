"""Requests about what is public."""

from collections.abc import Callable

from dynafs.api.acls import AclChange, AclModeChange, BucketFileAcls, FileAcl
from dynafs.api.public import PublicClosure, PublicEntries
from dynafs.client.requests.connection import Connection, encoded
from dynafs.client.requests.urls import quoted, quoted_name
from dynafs.client.versions import version_query
from dynafs.core.files.acls import Acl, AclMode


class PublicCalls(Connection):
    """Requests about public access. Each raises the same errors as `request`.

    Where `bucket` is optional, None stands for all buckets.
    """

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
        """End all the access that `public_access` reports. This is safe to repeat.

        on_progress: called with the changes of each request. They remain in effect if a later request fails.
        """
        parts: list[PublicClosure] = []
        while not parts or not parts[-1].is_complete:
            query = {"dry_run": "true" if dry_run else ""}
            parts.append(await self.json("POST", f"{_path(bucket)}/close", PublicClosure, query=query))
            if on_progress is not None:
                on_progress(parts[-1])
        return PublicClosure.joined(parts, is_complete=True)

    async def acl_mode(self, bucket: str) -> BucketFileAcls:
        """Return whether a bucket follows the ACLs of its files."""
        return await self.json("GET", _mode_path(bucket), BucketFileAcls)

    async def set_acl_mode(self, bucket: str, mode: AclMode) -> BucketFileAcls:
        """Change whether a bucket follows the ACLs of its files. Leaving "off" needs all nodes up."""
        return await self.json("PUT", _mode_path(bucket), BucketFileAcls, data=encoded(AclModeChange(mode)))

    async def file_acl(self, bucket: str, path: str, *, version_id: str | None = None) -> FileAcl:
        """Return the ACL of a file."""
        return await self.json("GET", f"/v1/acls/{quoted_name(bucket, path)}", FileAcl, query=version_query(version_id))

    async def set_file_acl(self, bucket: str, path: str, acl: Acl, *, version_id: str | None = None) -> FileAcl:
        """Replace the ACL of a file, without adding a version. With an empty one, it is as public as its bucket."""
        target = f"/v1/acls/{quoted_name(bucket, path)}"
        body = encoded(AclChange(acl))
        return await self.json("PUT", target, FileAcl, data=body, query=version_query(version_id))


def _mode_path(bucket: str) -> str:
    return f"/v1/buckets/{quoted(bucket, 'bucket')}/file-acls"


def _path(bucket: str | None) -> str:
    return "/v1/public" if bucket is None else f"/v1/buckets/{quoted(bucket, 'bucket')}/public"
