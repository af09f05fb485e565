"""Files: what was stored, listings, versions, and where a file's data lies."""

from typing import Annotated

from msgspec import Meta

from dynafs.api.locks import VersionRetention
from dynafs.api.result import Result
from dynafs.api.scalars import Count, UnixMs
from dynafs.files.acls import Acl

#: The values of X-Dynafs-Encryption.
BY_MASTER_KEY = "SSE-S3"
BY_CUSTOMER_KEY = "SSE-C"


class StoredFile(Result, frozen=True):
    """An object after its PUT. stored_on: nodes that have confirmed it. version_id: empty without versioning."""

    bucket: str
    path: str
    version: str
    size_bytes: Count
    etag: str
    stored_on: list[str]
    version_id: str = ""


class StoredFiles(Result, frozen=True):
    """The objects that the POST of a form has stored."""

    files: list[StoredFile]


class FileVersion(Result, frozen=True):
    """One version of an object.

    version: its stamp. kind: "file" or "tombstone". metadata: X-Meta-* fields without the prefix. headers: other fields
    that the object was stored with and is served with, such as Content-Encoding and X-Dynafs-Encryption.
    """

    version: str
    kind: str
    size_bytes: Count
    etag: str
    content_type: str
    modified_unix_ms: UnixMs
    metadata: dict[str, str]
    headers: dict[str, str]


class ListedFile(Result, frozen=True):
    """An object in a listing: its newest version, as in FileVersion. siblings: concurrent versions beside it."""

    path: str
    version: str
    kind: str
    size_bytes: Count
    etag: str
    content_type: str
    modified_unix_ms: UnixMs
    metadata: dict[str, str]
    headers: dict[str, str] = {}
    siblings: Count = 0
    version_id: str = ""


class FilePage(Result, frozen=True, omit_defaults=True):
    """A page of a bucket's objects. prefixes: names folded at the delimiter. cursor: of the next page, null at the last
    one.

    at_unix_ms: in a listing of the past, how `at` was understood. unavailable: paths whose version of that time is
    not kept. warnings: why the history of that time may be incomplete.
    """

    bucket: str
    files: list[ListedFile]
    prefixes: list[str]
    cursor: str | None
    at_unix_ms: UnixMs | None = None
    unavailable: list[str] = []
    warnings: list[str] = []


class BucketPage(Result, frozen=True, omit_defaults=True):
    """A page of the buckets' names. cursor: of the next page, null at the last one. prefixes: names folded at the
    delimiter, if any."""

    buckets: list[str]
    cursor: str | None
    prefixes: list[str] = []


class Sibling(FileVersion, frozen=True):
    """One of several concurrent versions. url: path and query that read it."""

    url: str


class Siblings(Result, frozen=True):
    """The concurrent versions of an object, the newest first. context: sent with a write, it replaces all of them."""

    bucket: str
    path: str
    versions: Annotated[list[Sibling], Meta(min_length=1)]
    context: str


class Fragment(Result, frozen=True):
    """One fragment of an erasure-coded chunk. slot: 0 to 3 for data, 4 and 5 for parity. state: as of a replica."""

    slot: Count
    node: str
    state: str


class ChunkCopies(Result, frozen=True):
    """One chunk of an object. copies: {node: "present", "missing", "quarantined", or the code of an error}.
    size_bytes: null from nodes of earlier releases, and in an encrypted object, whose chunks are no pieces of its
    contents. fragments: empty unless it is erasure-coded; `copies` then has their holders, each with the state of its
    worse fragment."""

    index: Count
    id: str
    copies: dict[str, str]
    size_bytes: Count | None = None
    fragments: list[Fragment] = []


class FileMetadata(Result, frozen=True):
    """A version of an object, as in FileVersion, its locks, and where its data lies.

    is_inline: the contents are in the record, there are no chunks. record: {node: "current", "stale", "missing", or
    the code of an error}. next: number of the first chunk of the next page, null at the last one. tags: null if the
    key may not see them, and from nodes of earlier releases. acl: likewise, and if the bucket ignores ACLs.
    """

    bucket: str
    path: str
    version: str
    kind: str
    size_bytes: Count
    etag: str
    content_type: str
    modified_unix_ms: UnixMs
    metadata: dict[str, str]
    headers: dict[str, str]
    siblings: list[FileVersion]
    is_inline: bool
    chunk_size_bytes: Count | None
    chunk_count: Count
    record: dict[str, str]
    chunks: list[ChunkCopies]
    next: Count | None
    version_id: str = ""
    retention: VersionRetention | None = None
    legal_hold: bool = False
    tags: dict[str, str] | None = None
    acl: Acl | None = None
