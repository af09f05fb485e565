"""boto3, which sends large files in parts, several at once."""

import sys
from collections.abc import Iterator

import boto3
from files import run


class Boto3:
    """The commands of the test."""

    def __init__(self) -> None:
        self._s3 = boto3.client("s3")

    def make(self, bucket: str) -> None:
        self._s3.create_bucket(Bucket=bucket)

    def put(self, bucket: str, key: str, file: str) -> None:
        self._s3.upload_file(file, bucket, key)

    def get(self, bucket: str, key: str, file: str) -> None:
        self._s3.download_file(bucket, key, file)

    def copy(self, bucket: str, source: str, key: str) -> None:
        self._s3.copy({"Bucket": bucket, "Key": source}, bucket, key)

    def keys(self, bucket: str, prefix: str) -> Iterator[str]:
        for page in self._s3.get_paginator("list_objects_v2").paginate(Bucket=bucket, Prefix=prefix):
            yield from (one["Key"] for one in page.get("Contents", []))

    def delete(self, bucket: str, keys: list[str]) -> None:
        self._s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": key} for key in keys]})

    def remove(self, bucket: str) -> None:
        self._s3.delete_bucket(Bucket=bucket)


if __name__ == "__main__":
    run(Boto3(), sys.argv[1:])
