"""Shell commands with which an operator writes a node's lost file again, worded for an error message."""

import shlex
from pathlib import Path

import msgspec

from dynafs.config.path_checks import exists


def writing_json(value: object, path: Path) -> str:
    """Return a command that writes a value to a private JSON file. Raises OSError."""
    return writing_output(shlex.join(["printf", "%s", msgspec.json.encode(value).decode()]), path)


def writing_output(source: str, path: Path) -> str:
    """Return a command that writes the output of another one to a private file. Raises OSError."""
    path = path.absolute()
    folder = "" if exists(path.parent) else f"mkdir -p {shlex.quote(str(path.parent))}; "
    return f"`(umask 077; {folder}{source} > {shlex.quote(str(path))})` as the node's user"
