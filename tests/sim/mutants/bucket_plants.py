"""Bugs in the deletion of buckets, see `catalog.bucket_deletion`."""

from collections.abc import Callable
from typing import Any

from dynafs.core.files import BucketPolicy
from dynafs.core.quorum import ANY_COPY
from dynafs.errors import ReadQuorumLost
from dynafs.objects.catalog.bucket_deletion import BucketDeleter
from dynafs.objects.catalog.bucket_writes import BucketWrites
from dynafs.objects.catalog.buckets import Buckets

_read = Buckets._read


async def _wait_for_none(self: BucketWrites, bucket: str) -> None:
    """Delete a bucket while requests write to it."""


async def _delete_with_files(self: BucketDeleter, bucket: str, policy: BucketPolicy) -> None:
    """Delete a bucket whatever it has. Its files come back with a new bucket of its name."""


async def _trust_any_copy(self: Buckets, key: bytes) -> Any:
    """Without a quorum, conclude from one tombstone that a bucket does not exist."""
    try:
        return await _read(self, key)
    except ReadQuorumLost as lost:
        return await self._records.read(key, ANY_COPY), lost


BUCKET_PLANTS: dict[str, list[tuple[type, str, Callable[..., Any]]]] = {
    "writes-not-awaited": [(BucketWrites, "wait_for_end", _wait_for_none)],
    "single-tombstone-trusted": [(Buckets, "_read", _trust_any_copy)],
    "bucket-deleted-with-files": [(BucketDeleter, "_check_empty", _delete_with_files)],
}
