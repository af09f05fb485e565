"""A copy in parts of 5 MiB cuts through chunks of 4 MiB, and must still fit into a manifest with 10,000 parts."""

from dynafs.objects.multipart import joining
from dynafs.objects.multipart.upload_sessions import PARTS_MAX

PART_BYTES, PARTS = 5 << 20, 4


async def test_last_parts_of_a_long_copy_need_no_further_runs(start_s3, rng, monkeypatch) -> None:
    s3 = await (await start_s3()).client(rights={"*": ("read", "write", "create")})
    body, target = rng.randbytes(PARTS * PART_BYTES), {"Bucket": "demo", "Key": "copy"}
    await s3.create_bucket(Bucket="demo")
    await s3.put_object(Bucket="demo", Key="source", Body=body)
    upload, parts = {**target, "UploadId": (await s3.create_multipart_upload(**target))["UploadId"]}, []
    for number, start in enumerate(range(0, len(body), PART_BYTES), PARTS_MAX - PARTS + 1):
        span = f"bytes={start}-{start + PART_BYTES - 1}"
        copied = await s3.upload_part_copy(**upload, PartNumber=number, CopySource="demo/source", CopySourceRange=span)
        parts.append({"PartNumber": number, "ETag": copied["CopyPartResult"]["ETag"]})
    # As if the earlier parts had taken all other runs.
    monkeypatch.setattr(joining, "RUNS_MAX", 1)
    await s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
    assert (await s3.get_object(**target))["Body"] == body
