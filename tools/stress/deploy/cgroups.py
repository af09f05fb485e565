"""Control groups for a host. They lie below the caller's own, so that its limits still apply."""

import os
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tools.stress.clients.installation import Missing

#: Hierarchies are named as in /proc/self/cgroup, where that of cgroup v2 has no name.
V2 = ("",)
V1 = ("cpu", "cpuacct", "cpuset", "memory", "devices", "freezer", "blkio", "pids", "name=systemd")
PREFIX = "dynafs-host-"
REMOVAL_S = 120


def own_group(hierarchy: str) -> Path:
    """Return the folder of this process's group. Raises Missing."""
    groups = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    for line in Path("/proc/self/mounts").read_text().splitlines():
        _, target, kind, options, *_ = line.split()
        is_wanted = kind == "cgroup" and hierarchy in options.split(",") if hierarchy else kind == "cgroup2"
        if is_wanted and hierarchy in groups and os.access(target + groups[hierarchy], os.W_OK):
            return Path(target + groups[hierarchy])
    wanted = f"cgroup v1 with the controller {hierarchy} alone" if hierarchy else "cgroup v2"
    raise Missing(f"this machine has no writable mount of {wanted}")


@contextmanager
def new_group(hierarchy: str) -> Iterator[Path]:
    """Yield the folder of a new group. Its processes must have been killed when the block ends."""
    group = Path(tempfile.mkdtemp(prefix=PREFIX, dir=own_group(hierarchy)))
    try:
        group.chmod(0o755)
        if hierarchy == "cpuset":
            for name in ("cpuset.cpus", "cpuset.mems"):
                (group / name).write_text((group.parent / name).read_text())
        yield group
    finally:
        _remove(group)


def _remove(group: Path) -> None:
    deadline = time.monotonic() + REMOVAL_S
    while group.exists():
        try:
            for folder, _, _ in os.walk(group, topdown=False):
                Path(folder).rmdir()
        except OSError:  # a killed process has not left yet
            if time.monotonic() > deadline:
                raise
            time.sleep(0.2)
