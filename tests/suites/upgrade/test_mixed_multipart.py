"""A multipart upload whose requests reach nodes of two releases."""

import pytest

from dynafs.client import DynafsClient
from tests.support.processes import PatientCluster
from tests.support.releases import release
from tests.support.s3.servers import S3Client

COPY = {"Bucket": "demo", "Key": "copy"}


@pytest.fixture
async def nodes(tmp_path):
    made = PatientCluster(tmp_path / "cluster", 2, has_s3=True)
    yield made
    await made.stop()


async def test_old_node_completes_an_upload_with_a_part_that_a_new_one_copied(nodes, tmp_path):
    await nodes.launch("n1", source=release("9cba1069", tmp_path))
    await nodes.launch("n2")
    await nodes.wait_ready()
    async with DynafsClient(nodes.url("n1")) as client:
        await client.put("demo", "source", b"contents")
        made = await client.make_key("s3", grants={"demo": ("admin",)})
    old, new = (S3Client(nodes.s3_url(name), made.key.id, made.secret) for name in nodes.names)
    upload = {**COPY, "UploadId": (await new.create_multipart_upload(**COPY, ChecksumAlgorithm="SHA256"))["UploadId"]}
    copied = await new.upload_part_copy(**upload, PartNumber=1, CopySource="demo/source")
    part = {"PartNumber": 1, "ETag": copied["CopyPartResult"]["ETag"]}
    await old.complete_multipart_upload(**upload, MultipartUpload={"Parts": [part]})
    assert (await new.get_object(**COPY))["Body"] == b"contents"
    for s3 in (old, new):
        await s3.close()
