"""Apache Arrow, which uses the AWS library for C++, and sends every file in parts."""

import os
import shutil
import sys
from pathlib import Path

from files import run
from pyarrow.fs import FileSelector, S3FileSystem


class Arrow:
    """The commands of the test."""

    def __init__(self) -> None:
        self._fs = S3FileSystem(
            endpoint_override=os.environ["AWS_ENDPOINT_URL"], allow_bucket_creation=True, allow_bucket_deletion=True
        )

    def make(self, bucket: str) -> None:
        self._fs.create_dir(bucket)

    def put(self, bucket: str, key: str, file: str) -> None:
        with Path(file).open("rb") as source, self._fs.open_output_stream(f"{bucket}/{key}") as target:
            shutil.copyfileobj(source, target)

    def get(self, bucket: str, key: str, file: str) -> None:
        with self._fs.open_input_stream(f"{bucket}/{key}") as source, Path(file).open("wb") as target:
            shutil.copyfileobj(source, target)

    def copy(self, bucket: str, source: str, key: str) -> None:
        self._fs.copy_file(f"{bucket}/{source}", f"{bucket}/{key}")

    def keys(self, bucket: str, prefix: str) -> list[str]:
        found = self._fs.get_file_info(FileSelector(f"{bucket}/{prefix}", recursive=True))
        return [one.path.removeprefix(f"{bucket}/") for one in found if one.is_file]

    def delete(self, bucket: str, keys: list[str]) -> None:  # noqa: ARG002
        """Delete everything: after the last file of a folder, `delete_file` stores an empty one for the folder."""
        self._fs.delete_dir_contents(bucket)

    def remove(self, bucket: str) -> None:
        self._fs.delete_dir(bucket)


if __name__ == "__main__":
    run(Arrow(), sys.argv[1:])
