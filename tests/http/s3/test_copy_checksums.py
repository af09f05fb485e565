"""Copies and copied parts have the checksum that the client asks for."""

import random
from base64 import b64encode
from hashlib import sha256

from tests.support.s3.servers import refusal

BODY = random.Random(1).randbytes(2_500_000)
COPY = {"Bucket": "own", "Key": "copy"}


def checksum(data):
    return b64encode(sha256(data).digest()).decode()


async def test_copies(own):
    _, s3 = own
    for body in (b"", b"small", BODY):
        await s3.put_object(Bucket="own", Key="k", Body=body, ChecksumAlgorithm="CRC32")
        for key in ("copy", "k", "from-stored-checksum"):
            result = await s3.copy_object(Bucket="own", Key=key, CopySource="own/k", ChecksumAlgorithm="SHA256")
            found = await s3.get_object(Bucket="own", Key=key, ChecksumMode="ENABLED")
            assert result["CopyObjectResult"].get("ChecksumSHA256") == found.get("ChecksumSHA256") == checksum(body)
            assert "ChecksumCRC32" not in found
    assert await refusal(s3.copy_object(**COPY, CopySource="own/k", ChecksumAlgorithm="X")) == ("InvalidRequest", 400)


async def test_copied_parts(own):
    _, s3 = own
    await s3.put_object(Bucket="own", Key="k", Body=BODY, ChecksumAlgorithm="SHA256")
    copied = BODY[5:2_200_001]
    for listed in (("ETag", "ChecksumSHA256"), ("ETag",)):
        upload = {
            **COPY,
            "UploadId": (await s3.create_multipart_upload(**COPY, ChecksumAlgorithm="SHA256"))["UploadId"],
        }
        result = await s3.upload_part_copy(
            **upload, PartNumber=1, CopySource="own/k", CopySourceRange="bytes=5-2200000"
        )
        assert result["CopyPartResult"].get("ChecksumSHA256") == checksum(copied)
        part = {"PartNumber": 1, **{name: result["CopyPartResult"][name] for name in listed}}
        done = await s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [part]})
        assert done["ChecksumSHA256"] == f"{checksum(sha256(copied).digest())}-1"
    whole = await s3.copy_object(**COPY, CopySource="own/copy", ChecksumAlgorithm="SHA256")
    assert whole["CopyObjectResult"]["ChecksumSHA256"] == checksum(copied)
