"""How many cores a further node would find idle: of those that this process may use, and within its cgroups' quotas."""

import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from dynafs.cli.nodes.cgroups import own_groups

PROCESSORS = Path("/proc/stat")

#: {what limits the processor time: a counter of the seconds that have been left unused of it}
Unused = dict[str, float]


def unused_s(now_s: float) -> Unused:
    """Return the counters that can be read. now_s: monotonic time."""
    found = {str(group): cores * now_s - used_s for group, cores, used_s in _quotas()}
    with suppress(OSError, ValueError, IndexError):
        found[str(PROCESSORS)] = _idle_s()
    return found


def idle_cores(before: Unused, after: Unused, passed_s: float) -> float:
    """Return the mean number of idle cores between two readings, 0 if it is unknown."""
    if str(PROCESSORS) not in after or before.keys() != after.keys():
        return 0.0
    return min(after[limit] - before[limit] for limit in after) / passed_s


def _idle_s() -> float:
    allowed = {f"cpu{number}" for number in os.sched_getaffinity(0)}
    rows = [line.split() for line in PROCESSORS.read_text().splitlines() if line.partition(" ")[0] in allowed]
    idle, waiting_for_disk = 4, 5
    return sum(int(row[idle]) + int(row[waiting_for_disk]) for row in rows) / os.sysconf("SC_CLK_TCK")


def _quotas() -> Iterator[tuple[Path, float, float]]:
    """Yield each cgroup that has a quota, its cores, and the seconds that it has used."""
    for group in own_groups():
        with suppress(OSError, ValueError, KeyError):  # "max" is no quota
            quota_us, period_us = map(int, (group / "cpu.max").read_text().split())
            counters = dict(line.split() for line in (group / "cpu.stat").read_text().splitlines())
            yield group, quota_us / period_us, int(counters["usage_usec"]) / 1e6
    for group, account in zip(own_groups("cpu"), own_groups("cpuacct"), strict=False):
        with suppress(OSError, ValueError):
            if (quota_us := _number(group / "cpu.cfs_quota_us")) > 0:
                yield group, quota_us / _number(group / "cpu.cfs_period_us"), _number(account / "cpuacct.usage") / 1e9


def _number(path: Path) -> int:
    return int(path.read_text())
