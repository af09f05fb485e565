"""How many files a store keeps open, given the process's limit of file descriptors."""

import resource
import sys

STORE_DESCRIPTORS_MAX = 1024


def descriptor_limits() -> tuple[int, int]:
    """Return the soft and the hard limit of the process."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    return _finite(soft), _finite(hard)


def _finite(limit: int) -> int:
    return sys.maxsize if limit == resource.RLIM_INFINITY else limit


def store_descriptors() -> int:
    """Return how many descriptors are reserved for a store.

    Half are for the index's table files, a quarter for segment files, and a quarter for logs and other files.
    """
    _, hard = descriptor_limits()
    return min(STORE_DESCRIPTORS_MAX, hard // 4)


def open_tables_max() -> int:
    """Return how many files RocksDB may keep open."""
    return store_descriptors() // 2


def open_segments_max() -> int:
    """Return how many segments may stay open for reading."""
    return store_descriptors() // 4
