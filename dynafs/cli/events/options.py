"""Arguments that select events."""

from typing import Annotated

import typer

from dynafs.cli.targets import path_argument
from dynafs.cli.terminal import err
from dynafs.core.files.notifications import CREATED, REMOVED

#: As in mc.
_SHORT_NAMES = {"put": CREATED, "delete": REMOVED}
ALL_EVENTS = ",".join(_SHORT_NAMES)

FolderArgument = Annotated[str, path_argument("A bucket, or the objects in it that have a prefix.", "BUCKET[/PREFIX]")]
SuffixOption = Annotated[
    str, typer.Option("--suffix", metavar="TEXT", help="Only paths that end with it; * is any text.")
]
EventsOption = Annotated[
    str, typer.Option("--events", metavar="LIST", help="put, delete, or names such as s3:ObjectCreated:Copy.")
]


def warn_of_wildcards(prefix: str, suffix: str) -> None:
    """Warn of a filter that is valid, but most likely selects nothing."""
    if "?" in prefix + suffix:
        err.warn("? is no wildcard here, and matches only itself; * matches any text")


def event_names(text: str) -> tuple[str, ...]:
    """Return S3's names for a list with commas. The node validates them."""
    return tuple(_SHORT_NAMES.get(name, name) for name in map(str.strip, text.split(",")))
