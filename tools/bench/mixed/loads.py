"""The loads, and the objects that each needs."""

from collections.abc import Sequence
from fnmatch import fnmatchcase
from typing import Literal, NamedTuple

from tools.bench.machine import KIB, MIB


class Pool(NamedTuple):
    """The objects that are stored before a load. Loads with equal pools use the same objects."""

    size_bytes: int
    objects: int


class Load(NamedTuple):
    """A command of the generator, and its objects."""

    command: Literal["mixed", "get", "put", "stat", "list", "delete"]
    pool: Pool

    @property
    def is_writing(self) -> bool:
        return self.command in ("mixed", "put", "delete")

    @property
    def keeps_pool(self) -> bool:
        """Whether later loads can use the objects. The mix writes a few more than it deletes."""
        return self.command not in ("put", "delete")


_POOL_10M = Pool(10 * MIB, 60)
_POOL_1M = Pool(MIB, 200)
_POOL_100K = Pool(100_000, 500)
_POOL_4K = Pool(4 * KIB, 1000)
#: Two full batches of deletes for each worker, which take a store seconds.
_POOL_1K = Pool(KIB, 4000)

LOADS = {
    "mixed_10m": Load("mixed", _POOL_10M),
    "get_10m": Load("get", _POOL_10M),
    "put_10m": Load("put", Pool(10 * MIB, 0)),
    "mixed_1m": Load("mixed", _POOL_1M),
    "get_1m": Load("get", _POOL_1M),
    "put_1m": Load("put", Pool(MIB, 0)),
    "mixed_100k": Load("mixed", _POOL_100K),
    "get_100k": Load("get", _POOL_100K),
    "put_100k": Load("put", Pool(100_000, 0)),
    "mixed_4k": Load("mixed", _POOL_4K),
    "get_4k": Load("get", _POOL_4K),
    "put_4k": Load("put", Pool(4 * KIB, 0)),
    "stat_4k": Load("stat", _POOL_4K),
    "list": Load("list", _POOL_1K),
    "delete": Load("delete", _POOL_1K),
}


def matching(patterns: Sequence[str]) -> list[str]:
    """Return the names of the loads that match a pattern, in the order in which they run."""
    return [name for name in LOADS if any(fnmatchcase(name, pattern) for pattern in patterns)]
