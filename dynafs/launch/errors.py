"""The errors of whatever starts a node or works on its own files."""

from collections.abc import Sequence

from dynafs.config.obstacles import obstacle_of
from dynafs.errors import DynafsError
from dynafs.errors.messages import message_of


class LaunchFailed(Exception):
    """The nodes cannot run. details: further lines, such as each problem or what to do."""

    def __init__(self, message: str, details: Sequence[str] = ()) -> None:
        super().__init__(message)
        self.details = details


def message_with_advice(error: DynafsError | OSError) -> str:
    """Return the message of an error. That of a DynafsError has its advice already."""
    obstacle = obstacle_of(error) if isinstance(error, OSError) and error.filename else None
    return message_of(error) if obstacle is None else str(obstacle)
