"""What the status says about a disk that went back in time, once its node serves again (`storage.remains`).

A node cannot tell which writes it has lost, or whether anyone misses what it has set aside. So both stay in the status,
across restarts, until the operator deletes a file.
"""

import shlex

from dynafs.admin.survey.node_health import Survey
from dynafs.api.operating.status import Problem
from dynafs.membership import DiskHistory
from dynafs.membership.cluster import Cluster
from dynafs.observe.failures import sendable
from dynafs.ports.progress import Doubt
from dynafs.storage.remains import Remains


class PastLosses:
    """Those of this node. remains: None without a data directory, as in the simulator."""

    def __init__(self, cluster: Cluster, disk: DiskHistory, remains: Remains | None) -> None:
        self._cluster, self._disk, self._remains = cluster, disk, remains
        disk.observe(self._on_loss)
        self._on_loss()

    def _on_loss(self) -> None:
        # Missing chunks are known one by one, and may come back.
        is_lost = self._disk.loss_reason not in ("", Doubt.CHUNKS_BEHIND.value)
        if self._remains is not None and is_lost and self._cluster.view.n == 1:
            self._remains.note_loss()

    def problems(self) -> list[Problem]:
        """Return that writes are permanently lost."""
        if self._remains is None or not (path := sendable(self._remains.loss_file())):
            return []
        text = "the disk has lost confirmed writes that had no other replica: objects may be missing or outdated"
        action = f"upload again what is missing, then run `rm {shlex.quote(path)}` on {self._cluster.me}"
        return [Problem("degraded", text, action)]

    def aside(self) -> str:
        """Return the first folder that was set aside, empty if there is none."""
        return sendable(min(self._remains.folders(), default="")) if self._remains is not None else ""


def aside_advice(survey: Survey) -> str:
    """Return what to do about old data. It is no problem: nearly always, clients have deleted or replaced it."""
    for node, health in survey.healths.items():
        if health.aside:
            rescue = "if objects are missing, see `dynafs storage export --help`"
            return (
                f"{node} has set old data aside in {health.aside}; {rescue}; otherwise delete that folder permanently"
            )
    return ""
