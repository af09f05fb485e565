"""A filesystem of fsspec: s3fs as `s3`, or `dynafs`. The first argument is its protocol."""

import sys

import fsspec
from files import run


class Filesystem:
    """The commands of the test."""

    def __init__(self, protocol: str) -> None:
        self._fs = fsspec.filesystem(protocol)

    def make(self, bucket: str) -> None:
        self._fs.mkdir(bucket)

    def put(self, bucket: str, key: str, file: str) -> None:
        self._fs.put_file(file, f"{bucket}/{key}")

    def get(self, bucket: str, key: str, file: str) -> None:
        self._fs.get_file(f"{bucket}/{key}", file)

    def copy(self, bucket: str, source: str, key: str) -> None:
        self._fs.cp_file(f"{bucket}/{source}", f"{bucket}/{key}")

    def keys(self, bucket: str, prefix: str) -> list[str]:
        return [path.removeprefix(f"{bucket}/") for path in self._fs.find(f"{bucket}/{prefix}")]

    def delete(self, bucket: str, keys: list[str]) -> None:
        for key in keys:
            self._fs.rm_file(f"{bucket}/{key}")

    def remove(self, bucket: str) -> None:
        self._fs.rmdir(bucket)


if __name__ == "__main__":
    run(Filesystem(sys.argv[1]), sys.argv[2:])
