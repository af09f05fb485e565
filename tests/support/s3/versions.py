"""Writing, copying and listing versions with boto3."""

from functools import partial
from itertools import count

import pytest_asyncio

fixture = partial(pytest_asyncio.fixture, loop_scope="module")
BUCKETS = (f"own-{number}" for number in count())


async def switch(s3, bucket, status="Enabled"):
    await s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": status})


async def put(s3, file, body=b"", **more):
    """Write a version, and return the arguments that name it."""
    return file | {"VersionId": (await s3.put_object(**file, Body=body, **more))["VersionId"]}


async def ids(s3, bucket):
    """Return the ids of all versions, then those of all markers."""
    page = await s3.list_object_versions(Bucket=bucket)
    return [one["VersionId"] for kind in ("Versions", "DeleteMarkers") for one in page.get(kind, ())]


async def copy_as_part(s3, file, source, **more):
    """Return the response for the part, and the arguments that complete its upload."""
    upload = file | {"UploadId": (await s3.create_multipart_upload(**file, **more))["UploadId"]}
    part = await s3.upload_part_copy(**upload, PartNumber=1, CopySource=source)
    return part, upload | {"MultipartUpload": {"Parts": [{"PartNumber": 1, "ETag": part["CopyPartResult"]["ETag"]}]}}
