"""Finds out whether the drives are those of all pools that hold data.

A drive names only the erasure sets of its own pool. pool.bin lists all pools, but by their command lines. A pool that a
decommission has drained keeps its buckets and that file, so it must not stand in for one that is missing.
"""

from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import NamedTuple

import msgspec

from dynafs.from_minio.volume.drives import expanded
from dynafs.from_minio.volume.model import Unreadable


class _Decommission(msgspec.Struct):
    is_complete: bool = msgspec.field(name="cmp", default=False)


class ListedPool(msgspec.Struct):
    """A pool in pool.bin."""

    words: str = msgspec.field(name="cl", default="")
    decommission: _Decommission | None = msgspec.field(name="dec", default=None)

    @property
    def is_drained(self) -> bool:
        """Whether a decommission has moved all its objects to other pools."""
        return self.decommission is not None and self.decommission.is_complete


class _Pools(msgspec.Struct):
    pools: list[ListedPool] | None = msgspec.field(name="pls")


class GivenPool(NamedTuple):
    """A pool of which some drives are present.

    listed: the pools in its own pool.bin.
    is_empty: whether it has no object, not even one of MinIO's settings.
    """

    drives: Sequence[Path]
    listed: Sequence[ListedPool]
    is_empty: bool


def pools_in(data: bytes) -> list[ListedPool]:
    """Return the pools in a pool.bin without its header. Raises Unreadable."""
    try:
        return msgspec.msgpack.decode(data, type=_Pools).pools or []
    except (msgspec.DecodeError, UnicodeError, RecursionError) as error:
        raise Unreadable(str(error)) from None


def missing_pools(listed: Sequence[ListedPool], given: Sequence[GivenPool]) -> str:
    """Return why a pool with data may be missing, or an empty string. listed: the pools in the newest pool.bin."""
    if sum(one.listed == listed for one in given) >= len(listed):
        return ""
    active = [one for one in listed if not one.is_drained]
    count = sum(not _may_be_drained(one, active) for one in given)
    if count >= len(active):
        return ""
    names = " ".join(one.words for one in active)
    drained = "" if count == len(given) else "; a pool that may be a drained one does not count"
    return f"the pools with data are {names}, but the drives are those of {count} of them{drained}"


def _may_be_drained(pool: GivenPool, active: Iterable[ListedPool]) -> bool:
    drained = [one for one in pool.listed if one.is_drained]
    return bool(drained) and not _is_among(pool, active) and (pool.is_empty or _is_among(pool, drained))


def _is_among(pool: GivenPool, listed: Iterable[ListedPool]) -> bool:
    paths = {Path(name) for one in listed for word in one.words.split() for name in expanded(word)}
    return paths.issuperset(drive.absolute() for drive in pool.drives)
