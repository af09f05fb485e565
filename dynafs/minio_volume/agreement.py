"""Decides which versions of an object exist, when the drives of an erasure set disagree.

A stale drive still has deleted objects, and old tags and locks. So a version exists only if enough drives to read it
have the same one. If too few have it, but they and the unreadable drives are enough to have acknowledged a write, it
may be lost, and that is reported.
"""

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from dynafs.minio_volume.xl_meta import Marker, Meta, Object


class Agreed(NamedTuple):
    """A version, and the places of the drives that have it.

    is_certain: False if it may have been acknowledged, but too few drives have it.
    """

    version: Marker
    places: list[int]
    is_certain: bool


def majority_of(set_size: int) -> int:
    """Return the fewest drives with which any write can have been acknowledged."""
    return set_size // 2 + 1


def agreed_versions(metas: Mapping[int, Meta], absent_count: int, set_size: int) -> Iterator[Agreed]:
    """Yield the versions that exist, or that may be lost.

    metas: the xl.meta of each drive that has the object, by its place.
    absent_count: the drives that are missing, or whose xl.meta cannot be read.
    """
    groups: dict[tuple[object, ...], Agreed] = {}
    for place, meta in metas.items():
        for identity, version in {_identity(one): one for one in meta.versions}.items():
            groups.setdefault(identity, Agreed(version, [], is_certain=True)).places.append(place)
    for group in groups.values():
        to_read, to_write = _quorums(group.version, set_size)
        if len(group.places) >= to_read:
            yield group
        elif len(group.places) + absent_count >= to_write:
            yield group._replace(is_certain=False)


def _identity(version: Marker) -> tuple[object, ...]:
    """Tags and locks change without a new time. The rest keeps a drive with a damaged field out of the group."""
    if not isinstance(version, Object):
        return (version.id, version.modified_ns)
    coding = (version.data_count, version.block_size_bytes, *version.order)
    parts = (*(version.part_numbers or ()), *(version.stored_sizes or ()))
    return (version.id, version.modified_ns, version.folder, frozenset(version.headers.items()), coding, parts)


def _quorums(version: Marker, set_size: int) -> tuple[int, int]:
    """Return the numbers of drives that a read and a write of a version need."""
    if not isinstance(version, Object):
        return (set_size + 1) // 2, majority_of(set_size)
    return version.data_count, version.data_count + (version.data_count == version.parity_count)
