"""What a volume holds, whatever its layout."""

from collections.abc import Iterator, Mapping, Sequence
from enum import Enum, auto
from typing import NamedTuple, Protocol

#: MinIO's own folder on each drive.
SYSTEM = ".minio.sys"
NULL_ID = "null"
#: A bucket that is a mount point may have this folder, which only root can list.
LOST_AND_FOUND = "lost+found"
#: Begins the names of the metadata that MinIO keeps for itself.
INTERNAL = "x-minio-internal-"


class Unreadable(Exception):
    """Something is damaged, missing, or in a format that is not supported."""


class Care(Enum):
    """How a version is read. Each way is slower than the one before, and is tried if that has failed.

    NONE: only the shards that are needed.
    REPAIR: all shards. Where parity shows damage, their hashes find the intact ones.
    HASHES: the hash of every shard is checked.
    """

    NONE = auto()
    REPAIR = auto()
    HASHES = auto()


class StoredBytes(Protocol):
    """The bytes of a version as MinIO has stored them, which may be compressed.

    part_sizes: the stored size of each part.
    has_hashes: whether anything but the ETag can verify them.
    """

    part_sizes: Sequence[int]
    has_hashes: bool

    def read(self, care: Care) -> Iterator[bytes]:
        """Yield the bytes in pieces. Raises Unreadable."""
        ...

    @property
    def first_files(self) -> Sequence[str]:
        """The full paths of the files with which a read begins."""
        ...

    @property
    def is_confirmed(self) -> bool:
        """Whether the last read has passed every check that there is besides the ETag."""
        ...


class Checksum(NamedTuple):
    """The checksum that a client sent with an object.

    algorithm: in lower case, as in S3's header.
    part_count: if it is the checksum of the checksums of parts, their number; otherwise 0. A copy keeps its source's.
    parts: those checksums, if they are kept.
    """

    algorithm: str
    digest: bytes
    part_count: int = 0
    parts: Sequence[bytes] = ()


class StoredVersion(NamedTuple):
    """A version or a delete marker.

    id: a UUID, or NULL_ID.
    headers: the stored headers and the `etag`, with names in lower case.
    part_sizes: the plain size of each part. An object that was sent in one piece has one part.
    stored: None for a delete marker.
    obstacle: why it cannot be read; empty if nothing is known against that.
    has_digest: whether its contents can be verified.
    is_etag_random: whether its ETag may be no MD5, as under MinIO's --no-compat. The hashes of its shards then verify
        it, although they do not show that a shard belongs to this version.
    notes: what is unusual about it.
    """

    id: str
    modified_ns: int
    headers: Mapping[str, str] = {}
    part_sizes: Sequence[int] = ()
    stored: StoredBytes | None = None
    is_compressed: bool = False
    checksum: Checksum | None = None
    obstacle: str = ""
    has_digest: bool = True
    is_etag_random: bool = False
    notes: tuple[str, ...] = ()

    @property
    def is_marker(self) -> bool:
        """Whether it is a delete marker."""
        return self.stored is None

    @property
    def size_bytes(self) -> int:
        """The size of its plain contents."""
        return sum(self.part_sizes)

    @property
    def etag(self) -> str:
        """Its ETag, without quotes."""
        return self.headers.get("etag", "")


class Omission(Enum):
    """The evidence on which a version that some drive has is no part of the volume."""

    STALE = "enough sound drives lack it, so it was deleted or never acknowledged"
    REPLACED = "a later version with its id has replaced it"
    DELETED = "it is deleted, and MinIO has yet to tell a replica or a tier"


class LeftOut(NamedTuple):
    """A version that some drive has, but that MinIO does not serve."""

    id: str
    modified_ns: int
    why: Omission


class Entry(NamedTuple):
    """An object. Each version that any drive has of it is in `versions` or in `left_out`.

    path: BUCKET/KEY.
    versions: oldest first.
    files: the paths of its files relative to the drives, each as often as there are drives that have it.
    unread: {the full path of an xl.meta that cannot be read: the reason}. Without an obstacle, other drives make up
        for those.
    obstacle: why it may have versions that no readable drive shows.
    """

    path: str
    versions: Sequence[StoredVersion] = ()
    left_out: Sequence[LeftOut] = ()
    files: Sequence[str] = ()
    unread: Mapping[str, str] = {}
    obstacle: str = ""

    @property
    def stamps(self) -> list[tuple[str, int]]:
        """The id and the time of every version that a readable drive has."""
        return [one[:2] for one in self.versions] + [one[:2] for one in self.left_out]


class Stray(NamedTuple):
    """A file in a bucket's folder that belongs to no object.

    path: relative to the drives.
    is_leftover: whether it remains from a write of MinIO. Otherwise somebody else has put it there.
    """

    path: str
    is_leftover: bool = False
    drive_count: int = 1


def obstacle_in(internal: Mapping[str, bytes]) -> str:
    """Return why a version cannot be read, given its internal metadata without the prefix; empty if it can."""
    if any(name.startswith("server-side-encryption") for name in internal):
        return "it is encrypted"
    if internal.get("transition-status") == b"complete":
        return "its contents are in a remote tier"
    if internal.get("compression", b"") not in (b"", b"klauspost/compress/s2", b"golang/snappy/LZ77"):
        return "it is compressed in an unknown format"
    return ""


def reason_of(error: OSError | Unreadable) -> str:
    """Return the words for an error, with the file that it concerns."""
    if isinstance(error, Unreadable) or not error.filename:
        return str(error)
    return f"{error.filename}: {error.strerror}"
