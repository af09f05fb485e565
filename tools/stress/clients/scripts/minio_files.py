"""MinIO's library for Python."""

import os
import sys
from urllib.parse import urlsplit

from files import run
from minio import Minio
from minio.commonconfig import CopySource
from minio.deleteobjects import DeleteObject

PART_SIZE_BYTES = 5 << 20


class MinioLibrary:
    """The commands of the test."""

    def __init__(self) -> None:
        url = urlsplit(os.environ["AWS_ENDPOINT_URL"])
        keys = os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"]
        self._client = Minio(url.netloc, *keys, secure=url.scheme == "https")

    def make(self, bucket: str) -> None:
        self._client.make_bucket(bucket)

    def put(self, bucket: str, key: str, file: str) -> None:
        self._client.fput_object(bucket, key, file, part_size=PART_SIZE_BYTES)

    def get(self, bucket: str, key: str, file: str) -> None:
        self._client.fget_object(bucket, key, file)

    def copy(self, bucket: str, source: str, key: str) -> None:
        self._client.copy_object(bucket, key, CopySource(bucket, source))

    def keys(self, bucket: str, prefix: str) -> list[str]:
        return [one.object_name for one in self._client.list_objects(bucket, prefix, recursive=True)]

    def delete(self, bucket: str, keys: list[str]) -> None:
        if errors := list(self._client.remove_objects(bucket, map(DeleteObject, keys))):
            sys.exit(str(errors))

    def remove(self, bucket: str) -> None:
        self._client.remove_bucket(bucket)


if __name__ == "__main__":
    run(MinioLibrary(), sys.argv[1:])
