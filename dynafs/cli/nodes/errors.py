"""Messages for the errors of commands that work on a node's own files."""

from dynafs.cli.output import message_of
from dynafs.config.obstacles import obstacle_of
from dynafs.errors import DynafsError


def message_with_advice(error: DynafsError | OSError) -> str:
    """Return the message of an error. That of a DynafsError has its advice already."""
    obstacle = obstacle_of(error) if isinstance(error, OSError) and error.filename else None
    return message_of(error) if obstacle is None else str(obstacle)
