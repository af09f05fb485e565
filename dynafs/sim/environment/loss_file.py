"""The LossFile port over a simulated platter."""

from dynafs.local.storage.directory import LOSS_FILE
from dynafs.sim.environment.medium import Platter


class SimLossFile:
    """Every change is durable at once."""

    def __init__(self, platter: Platter) -> None:
        self._platter = platter

    def path(self) -> str:
        """Return its name, empty if it does not exist."""
        return "" if self._platter.loss_file is None else LOSS_FILE

    def unchecked_indexes(self) -> list[str]:
        """Return none: a simulated start displaces no index."""
        return []

    def create(self) -> None:
        """Create it. An empty file fits on a full disk."""
        self._platter.loss_file = self.read()

    def read(self) -> bytes:
        """Return its contents."""
        return self._platter.loss_file or b""

    def write(self, data: bytes) -> None:
        """Replace its contents, if it exists."""
        if self.path():
            self._platter.loss_file = b"" if self._platter.is_full else data

    def remove(self) -> None:
        """Remove it."""
        self._platter.loss_file = None

    def written_ms(self) -> int:
        """Return 0: a platter keeps no times."""
        return 0

    def end_waits(self) -> None:
        """Do nothing: the index of a platter has no files."""
