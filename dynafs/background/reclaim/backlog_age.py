"""Tells whether a job that frees space keeps pace, by the age of its backlog.

Under a steady flow a backlog is never empty, and after a mass delete it is large, so its size does not tell. Instead,
the size at one moment is taken as a debt, which each later decrease pays off. The *age* is the running time since that
moment. Once the debt is paid, the current size becomes the next one, and the age starts again from zero.
"""

import struct

from dynafs.cluster.membership.facts import put_fact_soon
from dynafs.local.ports import Store

#: A backlog is late when it is this many times as old as the waits of its job explain.
LATE_FACTOR = 4
#: A younger backlog is never late.
LATE_S_MIN = 3600.0
#: How often the age is stored until then, so that it adds up on a node that is switched off at night.
STORED_STEPS = 24
#: The bytes that are owed, and the age.
_FACT = struct.Struct(">Qd")


class BacklogAge:
    """The backlog of one job."""

    def __init__(self, job: str, usual_s: float, store: Store) -> None:
        """Load the stored state of a job's backlog.

        usual_s: how long data waits if the job keeps pace.
        """
        self.job = job
        self._store = store
        self._fact = f"{job}_backlog"
        self._late_s = max(LATE_FACTOR * usual_s, LATE_S_MIN)
        self.size_bytes = 0
        self._owed_bytes = 0
        self.age_s = 0.0
        stored = store.fact(self._fact) or b""
        if len(stored) == _FACT.size:
            self._owed_bytes, self.age_s = _FACT.unpack(stored)

    def note(self, size_bytes: int, passed_s: float) -> None:
        """Record the size of the backlog, `passed_s` after the previous sample."""
        step = self._step()
        freed_bytes = max(self.size_bytes - size_bytes, 0)
        self._owed_bytes = min(self._owed_bytes - freed_bytes, size_bytes)
        self.size_bytes = size_bytes
        self.age_s += passed_s
        if self._owed_bytes <= 0:
            self._owed_bytes = size_bytes
            self.age_s = 0.0
        if self._step() != step:
            put_fact_soon(self._store, self._fact, _FACT.pack(self._owed_bytes, self.age_s))

    def _step(self) -> int:
        """Return the age in coarse steps. It is stored only when the step changes."""
        return int(STORED_STEPS * min(self.age_s / self._late_s, 1.0))

    @property
    def is_late(self) -> bool:
        """Whether the job has fallen behind."""
        return bool(self.size_bytes) and self.age_s >= self._late_s
