"""obstore: the object_store library for Rust, which Polars and Delta Lake use, too. It makes no buckets; boto3 does."""

import os
import sys
from collections.abc import Iterator
from pathlib import Path

import boto3
import obstore
from files import run
from obstore.store import S3Store


class ObjectStore:
    """The commands of the test."""

    def make(self, bucket: str) -> None:
        boto3.client("s3").create_bucket(Bucket=bucket)

    def put(self, bucket: str, key: str, file: str) -> None:
        obstore.put(_store(bucket), key, Path(file))

    def get(self, bucket: str, key: str, file: str) -> None:
        Path(file).write_bytes(obstore.get(_store(bucket), key).bytes())

    def copy(self, bucket: str, source: str, key: str) -> None:
        obstore.copy(_store(bucket), source, key)

    def keys(self, bucket: str, prefix: str) -> Iterator[str]:
        for page in obstore.list(_store(bucket), prefix):
            yield from (one["path"] for one in page)

    def delete(self, bucket: str, keys: list[str]) -> None:
        obstore.delete(_store(bucket), keys)

    def remove(self, bucket: str) -> None:
        boto3.client("s3").delete_bucket(Bucket=bucket)


def _store(bucket: str) -> S3Store:
    return S3Store(bucket, client_options={"allow_http": os.environ["AWS_ENDPOINT_URL"].startswith("http:")})


if __name__ == "__main__":
    run(ObjectStore(), sys.argv[1:])
