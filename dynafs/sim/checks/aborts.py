"""The checker of aborted multipart uploads."""

import math
from typing import ClassVar

from dynafs.sim.checks.history import History
from dynafs.sim.environment.world import World
from dynafs.sim.errors import PromiseBroken


class AbortsHold:
    """If the abort of an upload was acknowledged, its completion is not, and no read ever returns it."""

    name: ClassVar[str] = "aborts"

    def check(self, world: World, history: History) -> None:  # noqa: ARG002
        """Look for a successful operation with the value of each aborted upload."""
        for file, value in history.aborted:
            for one in history.files.get(file, ()):
                if one.value == value and one.returned < math.inf:
                    raise PromiseBroken(self.name, f"{file}: {value} was aborted, but a {one.kind} of it succeeded")
