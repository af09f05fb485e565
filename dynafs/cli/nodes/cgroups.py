"""The control groups whose limits apply to this process."""

from contextlib import suppress
from pathlib import Path

CGROUPS, OWN_CGROUPS = Path("/sys/fs/cgroup"), Path("/proc/self/cgroup")


def own_groups(controller: str = "") -> list[Path]:
    """Return the folders of this process's cgroup and of those above it. A container may see its own as the root.

    controller: of version 1; empty for version 2.
    """
    groups = {}
    with suppress(OSError, ValueError):
        lines = [line.split(":", 2) for line in OWN_CGROUPS.read_text().splitlines()]
        groups = {name: path for _, names, path in lines for name in names.split(",")}
    group = Path(groups.get(controller, "").lstrip("/"))
    return [CGROUPS / controller / one for one in (group, *group.parents)]
