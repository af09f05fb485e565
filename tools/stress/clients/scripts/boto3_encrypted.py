"""Copies the files of `tree` between folders, local or s3://: [KEY_FILE] SOURCE/ TARGET/. Without a key, by SSE-S3."""

import sys
from pathlib import Path

import boto3

*key_file, source, target = sys.argv[1:]
s3 = boto3.client("s3")
key = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": Path(*key_file).read_bytes()} if key_file else {}
asked = key or {"ServerSideEncryption": "AES256"}
for path in Path("tree").iterdir():
    old, new = (f"{folder}{path.name}".removeprefix("s3://").split("/", 1) for folder in (source, target))
    if not source.startswith("s3://"):
        s3.upload_file(source + path.name, *new, dict(asked))
    elif not target.startswith("s3://"):
        s3.download_file(*old, target + path.name, dict(key))
    else:
        s3.copy({"Bucket": old[0], "Key": old[1]}, *new, asked | {f"CopySource{name}": key[name] for name in key})
