"""Files and folders as fsspec describes them: a dict for each."""

import errno
import re
from collections.abc import Iterator
from typing import Any, Protocol

from dynafs.core.causality import Stamp
from dynafs.core.files.name_pattern import PATTERN_LENGTH_MAX
from dynafs.errors import AnswerUnexpected
from dynafs.filesystem.os_errors import os_error

Entry = dict[str, Any]


class Described(Protocol):
    """What is known of a file, from a listing or a response."""

    @property
    def size_bytes(self) -> int:
        """Size of the contents."""

    @property
    def etag(self) -> str:
        """Changes with the contents."""

    @property
    def version(self) -> str:
        """Stamp of the write."""


def split(path: str) -> tuple[str, str]:
    """Return bucket and name of BUCKET/NAME; both may be empty."""
    bucket, _, name = path.partition("/")
    return bucket, name


def search_pattern(glob: str) -> str:
    """Return a pattern for at least the objects that a glob within a bucket matches, or that are in matching folders.

    It is empty where listings do better: for the names of one folder, and for all names in some folders.
    """
    wild = re.sub(r"^[^*?[]*", "", glob)
    if ("**" not in wild and "/" not in wild) or not glob.rpartition("/")[2].strip("*"):
        return ""
    # The sets of fsspec differ in details, such as matching a slash.
    return re.sub(r"(?s)\[.*]", "**", f"/{glob}")[: PATTERN_LENGTH_MAX - len("**")] + "**"


def file_entry(path: str, found: Described) -> Entry:
    """Return the entry of a file, whose "mtime" is in seconds since 1970. Raises AnswerUnexpected."""
    try:
        modified_s = Stamp.parse(found.version).wall_ms / 1000
    except ValueError:
        raise AnswerUnexpected(f"{path}: {found.version[:100]!r} is not a version; is it a dynafs node?") from None
    return {
        "name": path,
        "size": found.size_bytes,
        "type": "file",
        "mtime": modified_s,
        "etag": found.etag,
        "version": found.version,
    }


def folder_entry(path: str) -> Entry:
    """Return the entry of a folder or bucket."""
    return {"name": path, "size": 0, "type": "directory"}


def of_file(entry: Entry) -> Entry:
    """Return an entry if it is that of a file. Raises IsADirectoryError."""
    if entry["type"] != "file":
        raise os_error(errno.EISDIR, entry["name"])
    return entry


def folders_between(top: str, path: str) -> Iterator[str]:
    """Yield the folders that a file lies in, the deepest first, down from `top`, which is one of them."""
    while len(path) > len(top):
        path = path.rpartition("/")[0]
        yield path
