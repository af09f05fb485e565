"""Makes a `StoredVersion` of what the drives have of one write."""

from collections.abc import Mapping
from contextlib import suppress

from dynafs.from_minio.volume.agreement import Write, agreed_headers
from dynafs.from_minio.volume.checksums import checksum_in
from dynafs.from_minio.volume.contents import UUID_ETAG, looks_compressed
from dynafs.from_minio.volume.model import StoredVersion, Unreadable, obstacle_in
from dynafs.from_minio.volume.shards import Holding, Shards
from dynafs.from_minio.volume.xl_folder import Folder
from dynafs.from_minio.volume.xl_meta import Object

_WRONG_MARK = "MinIO cannot serve its contents since a copy onto itself; they are restored"


def stored_version(write: Write, folder: Folder, set_size: int) -> StoredVersion:
    """Return a version of the object in a folder."""
    version = write.version
    if not isinstance(version, Object):
        return StoredVersion(version.version_id, version.modified_ns, obstacle=write.doubt)
    holdings = {
        drive.place: Holding(f"{drive.root}/{folder.path}", copy, folder.metas[drive].inline)
        for drive, copy in write.copies.items()
        if isinstance(copy, Object)
    }
    headers, tied = agreed_headers([one.version for one in holdings.values()])
    doubt = write.doubt
    if len(version.order) != set_size:
        doubt = f"it was written to {len(version.order)} drives, but its erasure set has {set_size}"
        holdings = {}
    shards = Shards(version, holdings)
    internal = version.internal
    notes = [f"its drives are evenly split about {name}; check it" for name in tied]
    is_compressed = bool(internal.get("compression"))
    obstacle = obstacle_in(internal) or doubt
    if not obstacle and _has_wrong_mark(version, shards, is_compressed=is_compressed):
        is_compressed = not is_compressed
        notes.append(_WRONG_MARK)
    return StoredVersion(
        version.version_id,
        version.modified_ns,
        headers,
        plain_sizes(version, internal) if is_compressed else shards.part_sizes,
        shards,
        is_compressed,
        checksum_in(internal["crc"]) if "crc" in internal else None,
        obstacle,
        is_etag_random=bool(UUID_ETAG.fullmatch(headers.get("etag", ""))),
        notes=tuple(notes),
    )


def plain_sizes(version: Object, internal: Mapping[str, bytes]) -> list[int]:
    """Return the sizes of the parts of a compressed version before their compression."""
    sizes = version.plain_sizes or []
    if len(sizes) <= 1 and (total := internal.get("actual-size", b"")).isdigit():
        return [int(total[:20])]
    return [max(size, 0) for size in sizes]


def _has_wrong_mark(version: Object, shards: Shards, *, is_compressed: bool) -> bool:
    """A copy onto itself sets the mark by the new type, but keeps the bytes and both sizes of each part."""
    sizes = version.plain_sizes or [0]
    if min(sizes) > 0 and (sizes != version.stored_sizes) != is_compressed:
        with suppress(Unreadable):  # whoever reads the contents reports that
            return looks_compressed(shards) != is_compressed
    return False
