"""Walks the layout `fs`, which single drives had until June 2022: objects are plain files.

The metadata of an object is in .minio.sys/buckets/BUCKET/KEY/fs.json. A file that was copied into the folder has none,
and so nothing to verify it by.
"""

import mimetypes
import stat
from collections.abc import Iterator
from pathlib import Path
from typing import Annotated

import msgspec

from dynafs.minio_volume.model import (
    INTERNAL,
    NULL_ID,
    SYSTEM,
    Care,
    Entry,
    StoredVersion,
    Unreadable,
    obstacle_in,
    reason_of,
)

PIECE_SIZE_BYTES = 1 << 20
_NO_ETAG = "0" * 32 + "-1"
_ETAG_OF_NOTHING = "d41d8cd98f00b204e9800998ecf8427e"


class _Part(msgspec.Struct, rename="camel"):
    size: Annotated[int, msgspec.Meta(ge=0)]
    actual_size: int = 0


class _Meta(msgspec.Struct):
    meta: dict[str, str] | None = None
    parts: list[_Part] | None = None


class _File:
    """The `StoredBytes` of an object. path: None for a folder."""

    is_confirmed = False

    def __init__(self, path: Path | None) -> None:
        self._path = path

    def read(self, care: Care) -> Iterator[bytes]:  # noqa: ARG002  the file has no redundancy
        if self._path is None:
            return
        try:
            with self._path.open("rb", buffering=0) as file:
                while piece := file.read(PIECE_SIZE_BYTES):
                    yield piece
        except OSError as error:
            raise Unreadable(reason_of(error)) from None


class FsTree:
    """The objects of one drive."""

    def __init__(self, drive: Path) -> None:
        self._drive = drive

    def walk(self, top: str) -> Iterator[Entry]:
        """Yield the object at a path or all below it, always in the same order."""
        pending = [top]
        while pending:
            path = pending.pop()
            try:
                status = (self._drive / path).stat()
                if stat.S_ISREG(status.st_mode):
                    yield Entry(path, [self._version(path, status.st_size, status.st_mtime_ns)])
                elif not stat.S_ISDIR(status.st_mode):
                    yield Entry(path, is_stray=True)
                elif names := sorted((one.name for one in (self._drive / path).iterdir()), reverse=True):
                    pending += [f"{path}/{name}" for name in names]
                elif path != top and not path.startswith(SYSTEM):
                    headers = {"etag": _ETAG_OF_NOTHING, "content-type": "application/octet-stream"}
                    yield Entry(f"{path}/", [StoredVersion(NULL_ID, status.st_mtime_ns, headers, [0], _File(None))])
            except (OSError, Unreadable) as error:
                if path != top or not isinstance(error, FileNotFoundError):
                    yield Entry(path, obstacle=reason_of(error))

    def _version(self, path: str, size_bytes: int, modified_ns: int) -> StoredVersion:
        found = self._meta_of(path)
        fields = {name.lower(): value for name, value in (found.meta or {}).items()}
        headers = {name: value for name, value in fields.items() if not name.startswith(INTERNAL)}
        internal = {name.removeprefix(INTERNAL): fields[name].encode() for name in fields.keys() - headers.keys()}
        headers["etag"] = headers.get("etag") or _NO_ETAG
        headers.setdefault("content-type", mimetypes.guess_type(f"/{path}")[0] or "application/octet-stream")
        is_compressed = bool(internal.get("compression"))
        sizes = [max(part.actual_size, 0) if is_compressed else part.size for part in found.parts or ()]
        if is_compressed and (total := internal.get("actual-size", b"")).isdigit():
            size_bytes = int(total[:20])
        # Without parts, an ETag with a dash is a random one.
        has_digest = "-" not in headers["etag"] or bool(sizes)
        file = _File(self._drive / path)
        sizes = sizes if "-" in headers["etag"] and sizes else [size_bytes]
        return StoredVersion(
            NULL_ID, modified_ns, headers, sizes, file, is_compressed, None, obstacle_in(internal), has_digest
        )

    def _meta_of(self, path: str) -> _Meta:
        file = self._drive / SYSTEM / "buckets" / path / "fs.json"
        try:
            return msgspec.json.decode(file.read_bytes(), type=_Meta)
        except (FileNotFoundError, NotADirectoryError):
            return _Meta()
        except (msgspec.DecodeError, UnicodeError, RecursionError) as error:
            raise Unreadable(f"{file} is damaged: {error}") from None
