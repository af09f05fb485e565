"""The memory that nodes may use: whether they fit the limit of their container or service, and what is left for caches.

The kernel kills a node that exceeds its limit.
"""

import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from msgspec.structs import replace

from dynafs.api.sizes import human_size
from dynafs.config import Settings, split_address
from dynafs.config.cgroups import own_groups
from dynafs.core.ring.names import is_address
from dynafs.local.observe.events import get_logger
from dynafs.local.observe.service_manager import supervised_count

MEMORY_INFO = Path("/proc/meminfo")
#: What a node needs beyond the budgets that settings give it: for the interpreter, repair and connections.
FIXED_BYTES = 248 << 20
#: The part of a node's spare memory that the index's cache takes. It is small, because the page cache holds the same
#: rows in less space, and because nodes that are started one by one do not know of each other.
CACHE_SHARE = 1 / 16
#: Enough for the filters of some 500 million objects.
CACHE_SIZE_BYTES_MAX = 2 << 30


def with_fitting_cache(settings: Settings) -> Settings:
    """Return settings whose index cache has grown with this node's spare memory."""
    machine_bytes = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    own_bytes = min([machine_bytes, *_limits_bytes()]) // max(supervised_count(), _listed_here(settings))
    spare_mib = max(own_bytes - _needed_bytes(settings), 0) >> 20
    size_bytes = min(settings.storage.cache_size_bytes + (int(CACHE_SHARE * spare_mib) << 20), CACHE_SIZE_BYTES_MAX)
    return replace(settings, storage=replace(settings.storage, cache_size_bytes=size_bytes))


def _listed_here(settings: Settings) -> int:
    """Return how many members the settings list at this node's host, as for `dynafs dev`."""
    hosts = {one.node: split_address(one.address)[0] for one in settings.cluster.members if is_address(one.address)}
    return list(hosts.values()).count(hosts.get(settings.node.name, ""))


def _needed_bytes(settings: Settings) -> int:
    limits = settings.limits
    storage = settings.storage
    budgets = (
        limits.upload_seat_bytes,
        limits.upload_send_bytes,
        limits.download_bytes,
        limits.receive_bytes,
        storage.cache_size_bytes,
        storage.write_buffer_size_bytes,
    )
    return FIXED_BYTES + sum(budgets)


def warn_of_memory_limit(settings: Settings, nodes: int = 1) -> None:
    """Log a warning if so many nodes with these settings may need more memory than this process is allowed."""
    needed_bytes = nodes * _needed_bytes(settings)
    if (limit_bytes := min(_limits_bytes(), default=needed_bytes)) < needed_bytes:
        get_logger().warning(
            "node.memory_limit_low",
            limit=human_size(limit_bytes),
            needed=human_size(needed_bytes),
            nodes=nodes,
            next="raise the limit, run fewer nodes, or lower the budgets in [limits]",
        )


def has_memory_for(settings: Settings, added: int) -> bool:
    """Return whether so many further nodes with these settings fit beside those that were started with this one."""
    node_bytes = _needed_bytes(settings)
    is_allowed = all(limit >= (supervised_count() + added) * node_bytes for limit in _limits_bytes())
    return is_allowed and _available_bytes() >= added * node_bytes


def _available_bytes() -> int:
    """Return what the machine can give to new processes without swapping, 0 if it does not tell."""
    with suppress(OSError, ValueError, IndexError):
        return int(MEMORY_INFO.read_text().partition("MemAvailable:")[2].split()[0]) << 10
    return 0


def _limits_bytes() -> Iterator[int]:
    """Yield the limits of this process's cgroup and of those above it."""
    for controller, file in (("", "memory.max"), ("memory", "memory.limit_in_bytes")):
        for group in own_groups(controller):
            with suppress(OSError, ValueError):  # "max" is no limit
                yield int((group / file).read_text())
