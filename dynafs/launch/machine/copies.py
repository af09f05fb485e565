"""How many copies a new machine keeps, and what they protect against."""

import os
from collections import Counter
from collections.abc import Mapping
from pathlib import Path

from dynafs.cluster.membership.stored_ring import read_ring_file
from dynafs.config import Settings
from dynafs.core.quorum import QuorumPolicy
from dynafs.core.ring.ring import Ring, disk_count
from dynafs.errors import ConfigError
from dynafs.errors.counts import counted
from dynafs.launch.managed import ManagedDirectory
from dynafs.launch.options import Launch

#: The fewest copies with which reads and writes outlast the loss of a disk.
DEFAULT_MAX = 3


def copies_to_found(launch: Launch, given: Settings, disks: int) -> int:
    """Return the copies that empty directories on so many disks begin with. Raises ConfigError.

    given: see `Launch.given`.
    """
    cluster = given.cluster
    asked = launch.copies
    if launch.join or cluster.seeds:
        if asked:
            raise ConfigError(
                ["--copies is for a new cluster; remove it, and the nodes keep as many as the one they join"]
            )
        return 1
    if cluster.members or cluster.n == 1:
        if asked and asked != cluster.n:
            raise ConfigError([f"--copies is {asked}, but the settings found a cluster with cluster.n = {cluster.n}"])
        return 1
    if asked > disks:
        rule = "directories count as one if they share a device, a file system or storage.index_dir"
        raise ConfigError([f"--copies {asked} needs {asked} disks, but --data names {disks}; {rule}"])
    return asked or min(disks, DEFAULT_MAX)


def check_kept(asked: int, n: int) -> list[str]:
    """Return the warnings about --copies for a cluster that keeps n. Raises ConfigError if it would be less safe than
    asked. A smaller number must still start: a service keeps its options after the copies were raised."""
    if asked > n:
        commands = f"`dynafs ring stage copies {asked}` and `dynafs ring commit`"
        advice = f"start without it, and once the cluster has {asked} disks, run {commands}"
        raise ConfigError([f"--copies is {asked}, but the cluster exists and keeps {n}; {advice}"])
    return [f"--copies {asked} applies only to a new cluster; this one keeps {n}"] if 0 < asked < n else []


def check_single(launch: Launch) -> list[str]:
    """Return the warnings about --copies for a node that is no part of a machine. Raises DynafsError, OSError."""
    if not launch.copies or launch.data is None:
        return []
    if ManagedDirectory(launch.data).has_data:
        state = read_ring_file(launch.data)
        return check_kept(launch.copies, state.newest.n if state else launch.settings().cluster.n)
    copies_to_found(launch, launch.given(), disks=1)
    return []


def survival_of(ring: Ring) -> str:
    """Return what the loss of a disk does to a ring on one machine."""
    disks = disk_count(ring.members)
    w = QuorumPolicy(1, 1, 1).at(ring.n).w
    kept = f"{counted(ring.n, 'replica')} on {counted(disks, 'disk')}"
    if ring.n == 1:
        return f"{kept}: a disk that fails loses objects"
    if ring.n == w:
        # A strong read returns only what W owners hold.
        return f"{kept}: if one fails, no object is lost, but reads and writes stop until it is replaced"
    failing = counted(ring.n - w, "disk fails", "disks fail")
    return f"{kept}: if {failing}, no object is lost, and reads and writes go on"


def writable_bytes(path: Path, hard_mark: float) -> int:
    """Return what is left below the hard mark of a directory's file system. Raises OSError."""
    room = os.statvfs(path)
    return max(int((room.f_bavail - room.f_blocks * (1 - hard_mark)) * room.f_frsize), 0)


def fitting_bytes(ring: Ring, writable: Mapping[str, int]) -> int:
    """Return the total size of the files that fit before the first disk is full.

    writable: the number of bytes that each node can still write.
    """
    loads = Counter[str]()
    for one in ring.members:
        loads[one.disk_id] += ring.loads.get(one.node, 0)
    loaded = [one for one in ring.members if loads[one.disk_id]]
    return min(writable[one.node] * ring.partition_count // loads[one.disk_id] for one in loaded)
