"""Whether the nodes fit the memory limit of their container or service. The kernel kills one that exceeds it."""

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from dynafs.api.sizes import human_size
from dynafs.config import Settings
from dynafs.observe.events import get_logger

CGROUPS, OWN_CGROUPS = Path("/sys/fs/cgroup"), Path("/proc/self/cgroup")
#: What a node needs beyond the budgets that settings give it: for the interpreter, repair and connections.
FIXED_BYTES = 248 << 20


def warn_of_memory_limit(settings: Settings, nodes: int = 1) -> None:
    """Log a warning if so many nodes with these settings may need more memory than this process is allowed."""
    limits, storage = settings.limits, settings.storage
    budgets = (
        limits.upload_seat_bytes,
        limits.upload_send_bytes,
        limits.download_bytes,
        limits.receive_bytes,
        storage.cache_size_bytes,
        storage.write_buffer_size_bytes,
    )
    needed_bytes = nodes * (FIXED_BYTES + sum(budgets))
    if (limit_bytes := min(_limits_bytes(), default=needed_bytes)) < needed_bytes:
        get_logger().warning(
            "node.memory_limit_low",
            limit=human_size(limit_bytes),
            needed=human_size(needed_bytes),
            nodes=nodes,
            next="raise the limit, run fewer nodes, or lower the budgets in [limits]",
        )


def _limits_bytes() -> Iterator[int]:
    """Yield the limits of this process's cgroup and of those above it. A container may see its own as the root."""
    groups = {}
    with suppress(OSError, ValueError):
        groups = dict(line.split(":", 2)[1:] for line in OWN_CGROUPS.read_text().splitlines())
    for controller, file in (("", "memory.max"), ("memory", "memory.limit_in_bytes")):
        group = Path(groups.get(controller, "").lstrip("/"))
        for one in (group, *group.parents):
            with suppress(OSError, ValueError):  # "max" is no limit
                yield int((CGROUPS / controller / one / file).read_text())
