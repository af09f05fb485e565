"""What S3 clients see of objects whose master key was given up."""

import pytest
from botocore.exceptions import ClientError

from dynafs.config.master_key import key_fingerprint
from tests.support.encryption import MASTER_KEY_BYTES
from tests.support.local_cluster import LocalCluster
from tests.support.s3.encryption import DEFAULT, SSE_S3, begin, encrypting, listed
from tests.support.s3.servers import SINGLE

FILE = {"Bucket": "demo", "Key": "k"}


async def test_contents_are_refused_permanently_and_everything_else_works(tmp_path):
    cluster = LocalCluster(tmp_path, **SINGLE)
    async with encrypting(cluster) as (server, s3):
        await s3.create_bucket(Bucket="demo")
        await s3.put_bucket_encryption(Bucket="demo", ServerSideEncryptionConfiguration=DEFAULT)
        await s3.put_object(**FILE, Body=b"lost", **SSE_S3)
        upload = await begin(s3, FILE)
        part = await s3.upload_part(**upload, PartNumber=1, Body=b"lost")
        await cluster.stop()
        await cluster.start(s3={"listen": server.url.removeprefix("http://")})
        await cluster.nodes["n1"].services.encryption.give_up([key_fingerprint(MASTER_KEY_BYTES)], "")
        await s3.delete_bucket_encryption(Bucket="demo")

        for call, arguments in (
            (s3.get_object, FILE),
            (s3.copy_object, {"Bucket": "demo", "Key": "copy", "CopySource": FILE}),
            (s3.upload_part, upload | {"PartNumber": 2, "Body": b"more"}),
            (s3.complete_multipart_upload, upload | listed(part)),
        ):
            with pytest.raises(ClientError, match=r"InvalidObjectState.*lost and given up") as refused:
                await call(**arguments)
            assert refused.value.response["ResponseMetadata"]["HTTPStatusCode"] == 403
        assert (await s3.head_object(**FILE))["ContentLength"] == 4
        assert (await s3.list_objects_v2(Bucket="demo"))["KeyCount"] == 1
        await s3.abort_multipart_upload(**upload)
        await s3.put_object(**FILE, Body=b"again")
        assert (await s3.get_object(**FILE))["Body"] == b"again"
