"""Objects that reach every part of MinIO's formats. They go into the buckets `plain`, `versions` and `locked`."""

import json
import random
from datetime import UTC, datetime, timedelta
from typing import Any

MIB = 1 << 20
#: MinIO serves this key, but does not list it: there is also an object `outer`.
UNLISTED = ("plain", "outer/inner")
_TAG = {"Key": "later", "Value": "yes"}
#: With these, MinIO compresses the samples of more than 4 KiB.
COMPRESSION = {
    "MINIO_COMPRESSION_ENABLE": "on",
    "MINIO_COMPRESSION_EXTENSIONS": ".txt,.bin",
    "MINIO_COMPRESSION_MIME_TYPES": "text/*",
}


def text_of(size_bytes: int, seed: int) -> bytes:
    """Return bytes with short and long repeats, at small and large distances."""
    rng = random.Random(seed)
    words = [rng.randbytes(rng.randrange(2, 40)).hex().encode() for _ in range(3000)]
    runs = [word * count for word in words[:3] for count in (3, 50, 6000)]
    found = bytearray()
    while len(found) < size_bytes:
        found += rng.choice(runs) if rng.random() < 0.001 else rng.choice(words)
    return bytes(found[:size_bytes])


def fill_samples(s3: Any) -> None:
    """Create the three buckets, with their settings and objects."""
    _fill_plain(s3)
    _fill_versions(s3)
    _fill_locked(s3)


def put_in_parts(s3: Any, bucket: str, key: str, parts: dict[int, bytes], **checksum: str) -> None:
    """Upload an object in parts with these numbers."""
    name = {"Bucket": bucket, "Key": key}
    name["UploadId"] = s3.create_multipart_upload(**name, **checksum)["UploadId"]
    listed = []
    for number, body in parts.items():
        response = s3.upload_part(**name, PartNumber=number, Body=body, **checksum)
        fields = ("ETag", *(f"Checksum{algorithm}" for algorithm in checksum.values()))
        listed.append({"PartNumber": number, **{field: response[field] for field in fields}})
    s3.complete_multipart_upload(**name, MultipartUpload={"Parts": listed})


def _fill_plain(s3: Any) -> None:
    rng = random.Random(1)
    s3.create_bucket(Bucket="plain")
    s3.create_bucket(Bucket="index")
    for size_bytes in (0, 1, 31, 5000, 200_000, MIB, MIB + 1, 2 * MIB + 12_345):
        s3.put_object(Bucket="plain", Key=f"sizes/{size_bytes}.bin", Body=rng.randbytes(size_bytes))
    s3.put_object(Bucket="plain", Key="sizes/small.txt", Body=text_of(20_000, 1), ContentType="text/plain")
    s3.put_object(Bucket="plain", Key="sizes/large.txt", Body=text_of(3 * MIB, 2), ContentType="text/plain")
    put_in_parts(s3, "plain", "parts/gap.txt", {1: text_of(5 * MIB, 3), 4: b"end"})
    put_in_parts(s3, "plain", "parts/sums.bin", {1: rng.randbytes(5 * MIB), 2: b"end"}, ChecksumAlgorithm="SHA256")
    for key in ("outer", UNLISTED[1], "folder/", "odd/xl.meta", "odd/part.1", "odd/ü +%&<.txt"):
        s3.put_object(Bucket="plain", Key=key, Body=b"" if key.endswith("/") else key.encode())
    for algorithm in ("CRC32", "CRC32C", "SHA1", "SHA256"):
        s3.put_object(Bucket="plain", Key=f"sums/{algorithm}", Body=algorithm.encode(), ChecksumAlgorithm=algorithm)
    headers = {"CacheControl": "max-age=60", "ContentDisposition": "attachment", "ContentLanguage": "de"}
    described = {"ContentType": "image/png", "Metadata": {"Two-Words": "a b"}, "Tagging": "kind=a+b&team=x", **headers}
    s3.put_object(Bucket="plain", Key="described", Body=b"png", ContentEncoding="identity", **described)
    # This leaves each drive with a wrong index of its own shard.
    own = {"Bucket": "plain", "Key": f"sizes/{MIB}.bin"}
    s3.copy_object(**own, CopySource=own, MetadataDirective="REPLACE", Metadata={"copied": "yes"})
    if s3.head_object(**own)["ContentLength"] != MIB:
        # The oldest MinIO has forgotten that the object is compressed, and serves wrong bytes, which we refuse.
        s3.put_object(**own, Body=rng.randbytes(MIB))
    s3.create_multipart_upload(Bucket="plain", Key="incomplete")
    s3.put_bucket_tagging(Bucket="plain", Tagging={"TagSet": [{"Key": "team", "Value": "web"}]})
    public = {"Effect": "Allow", "Principal": {"AWS": ["*"]}, "Action": ["s3:GetObject"]}
    statement = public | {"Resource": ["arn:aws:s3:::plain/sums/*"]}
    s3.put_bucket_policy(Bucket="plain", Policy=json.dumps({"Version": "2012-10-17", "Statement": [statement]}))


def _fill_versions(s3: Any) -> None:
    def switch(status: str) -> None:
        s3.put_bucket_versioning(Bucket="versions", VersioningConfiguration={"Status": status})

    def put(key: str, body: bytes) -> str:
        return str(s3.put_object(Bucket="versions", Key=key, Body=body).get("VersionId"))

    s3.create_bucket(Bucket="versions")
    put("null-first", b"before versioning")
    switch("Enabled")
    ids = [put("many", b"version %d" % number) for number in range(12)]
    s3.delete_object(Bucket="versions", Key="many", VersionId=ids[3])
    s3.put_object_tagging(Bucket="versions", Key="many", VersionId=ids[5], Tagging={"TagSet": [_TAG]})
    for key in ("null-first", "null-between", "deleted", "restored", "folder/"):
        put(key, b"" if key.endswith("/") else random.Random(key).randbytes(150_000))
    for key in ("deleted", "restored"):
        s3.delete_object(Bucket="versions", Key=key)
    switch("Suspended")
    put("null-between", b"while suspended")
    switch("Enabled")
    for key in ("null-between", "restored"):
        put(key, b"last")
    rule = {"ID": "old", "Status": "Enabled", "Filter": {"Prefix": "logs/"}, "Expiration": {"Days": 30}}
    s3.put_bucket_lifecycle_configuration(Bucket="versions", LifecycleConfiguration={"Rules": [rule]})
    switch("Suspended")


def _fill_locked(s3: Any) -> None:
    s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    s3.put_object(Bucket="locked", Key="free", Body=b"from before the default")
    now = datetime.now(UTC).replace(microsecond=0)
    for key, time_s in (("ended", 2), ("kept", 9 * 86_400)):
        retention = {"ObjectLockMode": "COMPLIANCE", "ObjectLockRetainUntilDate": now + timedelta(seconds=time_s)}
        s3.put_object(Bucket="locked", Key=key, Body=b"evidence", **retention)
    s3.put_object(Bucket="locked", Key="held", Body=b"evidence", ObjectLockLegalHoldStatus="ON")
    rule = {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}}
    configuration = {"ObjectLockEnabled": "Enabled", "Rule": rule}
    s3.put_object_lock_configuration(Bucket="locked", ObjectLockConfiguration=configuration)
    s3.put_object(Bucket="locked", Key="by-default", Body=b"evidence")
