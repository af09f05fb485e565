"""What a store holds before its backup: files, histories and settings, as far as the store has these features."""

import json
import random
from datetime import UTC, datetime, timedelta
from typing import Any

KEYS = ("a b+c%2Fd.txt", "folder/", "folder/ü ö/商品 &<>'\".txt", "deep/" * 30 + "file", "~!*()@:;,=$")
HEADERS = {
    "ContentType": "text/plain;\tcharset=utf-8",
    "ContentEncoding": "gzip,br",
    "ContentDisposition": 'attachment; filename="two  spaces.txt"',
    "ContentLanguage": "de-AT",
    "CacheControl": "public,max-age=60",
    "Metadata": {"by": "=?UTF-8?B?w6k=?=", "spaced": "a  b", "long": "x" * 1500},
}
SCREENSHOT = 'attachment; filename="9.41\u202fAM.png"'
PART_BYTES = 5 << 20


def fill(s3: Any, kind: str) -> None:
    """Create the buckets. kind: dynafs, minio or garage."""
    _files(s3, kind)
    _settings(s3, kind)
    if kind != "garage":
        _histories(s3)


def _files(s3: Any, kind: str) -> None:
    s3.create_bucket(Bucket="files")
    for key in KEYS:
        s3.put_object(Bucket="files", Key=key, Body=b"" if key.endswith("/") else key.encode())
    s3.put_object(Bucket="files", Key="empty")
    # Garage signs runs of spaces as they are, which boto3 cannot do, and refuses other than ASCII in these headers.
    single_spaces = json.loads(json.dumps(HEADERS).replace("\\t", " ").replace("  ", " "))
    s3.put_object(Bucket="files", Key="headers", Body=b"text", **(single_spaces if kind == "garage" else HEADERS))
    if kind == "dynafs":  # boto3 with awscrt signs it in a way that MinIO refuses
        s3.put_object(Bucket="files", Key="screenshot", Body=b"image", ContentDisposition=SCREENSHOT)
    if kind != "garage":
        s3.put_object(Bucket="files", Key="tagged", Body=b"text", Tagging="a%20b=c%2Bd&team=x")
    upload = {"Bucket": "files", "Key": "parts"}
    upload["UploadId"] = s3.create_multipart_upload(**upload, Metadata={"parts": "2"})["UploadId"]
    bodies = (random.Random(1).randbytes(PART_BYTES + 1), b"end")
    parts = [
        {"PartNumber": number, "ETag": s3.upload_part(**upload, PartNumber=number, Body=body)["ETag"]}
        for number, body in enumerate(bodies, 1)
    ]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})


def _settings(s3: Any, kind: str) -> None:
    rule = {"ID": "logs", "Status": "Enabled", "Filter": {"Prefix": "logs/"}, "Expiration": {"Days": 30}}
    s3.put_bucket_lifecycle_configuration(Bucket="files", LifecycleConfiguration={"Rules": [rule]})
    if kind != "minio":
        cors = {"AllowedOrigins": ["https://app.example.com"], "AllowedMethods": ["GET"]}
        s3.put_bucket_cors(Bucket="files", CORSConfiguration={"CORSRules": [cors]})
    if kind != "garage":
        s3.put_bucket_tagging(Bucket="files", Tagging={"TagSet": [{"Key": "team", "Value": "x"}]})
        statement = {
            "Effect": "Allow",
            "Principal": {"AWS": ["*"]},
            "Action": ["s3:GetObject"],
            "Resource": ["arn:aws:s3:::files/public/*"],
        }
        s3.put_bucket_policy(Bucket="files", Policy=json.dumps({"Version": "2012-10-17", "Statement": [statement]}))


def _histories(s3: Any) -> None:
    s3.create_bucket(Bucket="history", ObjectLockEnabledForBucket=True)
    for key, steps in {"edited": "aab-c", "deleted": "ab-"}.items():
        for step in steps:
            if step == "-":
                s3.delete_object(Bucket="history", Key=key)
            else:
                s3.put_object(Bucket="history", Key=key, Body=step.encode(), Metadata={"step": step})
    until = (datetime.now(UTC) + timedelta(days=1)).replace(microsecond=0)
    s3.put_object(
        Bucket="history",
        Key="locked",
        Body=b"kept",
        ObjectLockMode="GOVERNANCE",
        ObjectLockRetainUntilDate=until,
        ObjectLockLegalHoldStatus="ON",
    )
