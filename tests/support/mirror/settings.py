"""Bucket settings to mirror, and requests that set and read them."""

import json
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta

from tests.support.mirror.sites import link
from tests.support.s3.servers import refusal

TOMORROW = datetime.now(UTC).replace(microsecond=0) + timedelta(days=1)
DEFAULT_LOCK = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 3}}}
EXPIRY = {
    "Rules": [{"ID": "r", "Status": "Enabled", "Filter": {}, "NoncurrentVersionExpiration": {"NoncurrentDays": 9}}]
}
TAGS = {"TagSet": [{"Key": "team", "Value": "a"}]}
CORS = {"CORSRules": [{"AllowedOrigins": ["*"], "AllowedMethods": ["GET"], "MaxAgeSeconds": 5}]}
AES = b"<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256"
AES += b"</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>"


def policy(bucket, effect="Allow", action="s3:GetObject"):
    statement = {"Effect": effect, "Principal": "*", "Action": action, "Resource": f"arn:aws:s3:::{bucket}/*"}
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]})


def notes(report):
    return "\n".join(sorted(note["text"] for note in report["notes"]))


def rule(name, **more):
    return {"ID": name, "Status": "Enabled", "Filter": {"Prefix": f"{name}/"}, "Expiration": {"Days": 3}} | more


def encryption(algorithm, **more):
    return {"Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": algorithm, **more}}]}


def retention(mode, **period):
    return {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": mode, **period}}}


async def set_rules(store, bucket, *rules):
    await store.s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": list(rules)})


async def rules_of(store, bucket):
    return (await store.s3.get_bucket_lifecycle_configuration(Bucket=bucket))["Rules"]


async def block(store, bucket, switches):
    await store.s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration=switches)


async def publish(store, bucket, way):
    if way == "acl":
        await store.s3.put_bucket_acl(Bucket=bucket, ACL="public-read")
    else:
        await store.s3.put_bucket_policy(Bucket=bucket, Policy=policy(bucket))


@asynccontextmanager
async def counting_writes(store):
    writes = []

    async def count(request, forward):
        if request.method not in ("GET", "HEAD"):
            writes.append(request.raw_path)
        return await forward()

    async with link(store, count) as url:
        yield url, writes


async def has_no_lifecycle(store, bucket):
    return (await refusal(store.s3.get_bucket_lifecycle_configuration(Bucket=bucket)))[1] == 404
