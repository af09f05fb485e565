"""How many cores a further node would find idle: of those that this process may use, and within its cgroups' quotas."""

import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from dynafs.config.cgroups import cpu_quotas, own_groups

PROCESSORS = Path("/proc/stat")

#: {what limits the processor time: a counter of the seconds that have been left unused of it}
Unused = dict[str, float]


def unused_s(now_s: float) -> Unused:
    """Return those counters of unused processor time that can be read.

    now_s: the current monotonic time.
    """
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
    idle = 4
    waiting_for_disk = 5
    return sum(int(row[idle]) + int(row[waiting_for_disk]) for row in rows) / os.sysconf("SC_CLK_TCK")


def _quotas() -> Iterator[tuple[Path, float, float]]:
    """Yield each cgroup that has a quota, its cores, and the seconds that it has used."""
    accounts = dict(zip(own_groups("cpu"), own_groups("cpuacct"), strict=False))
    for group, cores in cpu_quotas().items():
        with suppress(OSError, ValueError, KeyError):
            if group in accounts:
                yield group, cores, int((accounts[group] / "cpuacct.usage").read_text()) / 1e9
            else:
                counters = dict(line.split() for line in (group / "cpu.stat").read_text().splitlines())
                yield group, cores, int(counters["usage_usec"]) / 1e6
