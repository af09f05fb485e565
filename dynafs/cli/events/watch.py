"""`dynafs watch`."""

import json
from collections.abc import AsyncIterator
from functools import partial
from typing import Annotated

import msgspec
import typer

from dynafs.api.notifications import FileEvent
from dynafs.api.times import local_time
from dynafs.cli.connection import Connection, connected
from dynafs.cli.events.options import (
    ALL_EVENTS,
    EventsOption,
    FolderArgument,
    SuffixOption,
    event_names,
    warn_of_wildcards,
)
from dynafs.cli.following import follow
from dynafs.cli.output import human_size
from dynafs.cli.terminal import err, print_text, shown
from dynafs.client import DynafsClient


@connected
def watch(
    connection: Connection,
    folder: FolderArgument,
    suffix: SuffixOption = "",
    events: EventsOption = ALL_EVENTS,
    count: Annotated[int | None, typer.Option("--count", metavar="N", min=1, help="Exit after N events.")] = None,
) -> None:
    """Print a line for each write and delete, through any node, until Ctrl-C.

    It reconnects after an interruption, and warns: events are not replayed. With --json, each line is an object.
    """
    bucket, _, prefix = folder.partition("/")
    warn_of_wildcards(prefix, suffix)
    printed = 0

    async def read(stream: AsyncIterator[FileEvent]) -> None:
        nonlocal printed
        err.say(f"watching {folder}")
        async for event in stream:
            print_text(_line(event, as_json=connection.as_json) + "\n")
            if (printed := printed + 1) == count:
                return

    async def work(client: DynafsClient) -> None:
        connect = partial(client.watch, bucket, prefix, suffix=suffix, events=event_names(events))
        await follow(connect, read, "events are missed until then")

    connection.talk(work)


def _line(event: FileEvent, *, as_json: bool) -> str:
    if as_json:
        return json.dumps(msgspec.to_builtins(event))
    kind, size = ("delete", "") if event.size_bytes is None else ("put", human_size(event.size_bytes))
    return shown(f"{local_time(event.unix_ms)}  {kind:6}  {size:>10}  {event.bucket}/{event.path}")
