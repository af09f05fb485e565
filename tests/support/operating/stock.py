"""Stores data of known sizes."""

import os

from dynafs.api.uploads import NewUpload

MIB = 1 << 20


async def put_part(client, upload_id, number, size_bytes):
    async def pieces():
        yield os.urandom(size_bytes)

    await client.put_part(upload_id, number, pieces, size_bytes)


async def leave_upload(client, bucket, *sizes_bytes):
    """Begin an upload, send parts, and return its id."""
    upload_id = (await client.begin_upload(NewUpload(bucket=bucket, path="unfinished"))).id
    for number, size_bytes in enumerate(sizes_bytes, 1):
        await put_part(client, upload_id, number, size_bytes)
    return upload_id


async def by_bucket(client):
    found = (await client.space()).buckets
    return {one.bucket: (one.current_bytes, one.versions_bytes, one.uploads_bytes) for one in found}
