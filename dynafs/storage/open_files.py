"""How many files a store keeps open, given the process's limit of file descriptors."""

import resource
import sys

STORE_DESCRIPTORS_MAX = 1024


def descriptor_limits() -> tuple[int, int]:
    """Return the soft and the hard limit of the process."""
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    soft, hard = (sys.maxsize if one == resource.RLIM_INFINITY else one for one in limits)
    return soft, hard


def store_descriptors() -> int:
    """Return the descriptors reserved for a store: its tables, its segments, and a quarter for logs and other files."""
    _, hard = descriptor_limits()
    return min(STORE_DESCRIPTORS_MAX, hard // 4)


def open_tables_max() -> int:
    """Return how many files RocksDB may keep open."""
    return store_descriptors() // 2


def open_segments_max() -> int:
    """Return how many segments may stay open for reading."""
    return store_descriptors() // 4
