"""The words for an error of ours or of the operating system."""

from dynafs.errors.root import DynafsError


def message_of(error: DynafsError | OSError) -> str:
    """Return the message of an error."""
    if isinstance(error, DynafsError):
        return error.message
    reason = error.strerror or str(error)
    return f"{error.filename or ''}: {reason[:1].lower()}{reason[1:]}".removeprefix(": ")
