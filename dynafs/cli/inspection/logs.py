"""`dynafs logs`: the recent log events of all nodes."""

import json
import re
import time
from typing import Annotated

import typer

from dynafs.api.durations import is_duration
from dynafs.api.operating.inspection import EVENTS, EVENTS_MAX, LOG_LEVELS, LogEvent, LogReach, Logs
from dynafs.api.times import iso_time, local_time, past_ms
from dynafs.cli.connection import Connection, connected
from dynafs.cli.inspection.nodes import NodeOption, exit_if_incomplete
from dynafs.cli.output import usage_errors
from dynafs.cli.terminal import err, out
from dynafs.core.ring.names import excerpt
from dynafs.errors.counts import counted

_WORD = re.compile(r'[^\s"=]+')


@connected
def logs(
    connection: Connection,
    node: NodeOption = "",
    level: Annotated[
        str, typer.Option("--level", metavar="LEVEL", help="The lowest level: debug, info, warning or error.")
    ] = "info",
    since: Annotated[str, typer.Option("--since", metavar="TIME", help="Such as 2h or '2026-12-24 18:30'.")] = "",
    until: Annotated[str, typer.Option("--until", metavar="TIME", help="Like --since.")] = "",
    limit: Annotated[
        int, typer.Option("--limit", metavar="COUNT", min=1, max=EVENTS_MAX, help="How many of the newest events.")
    ] = EVENTS,
) -> None:
    """Show the recent log events of all nodes, the oldest first.

    Nodes keep them in memory, so they reach back to a node's start at most. Exit code 1 if a node does not answer.
    """
    if (level := level.lower()) not in LOG_LEVELS:
        raise typer.BadParameter(f"{excerpt(level)}: use {', '.join(LOG_LEVELS)}", param_hint="--level")
    since = _for_node(since, "--since")
    until = _for_node(until, "--until")
    found = connection.talk(lambda client: client.logs(node, level=level, since=since, until=until, limit=limit))
    connection.show(found, _print_logs)
    exit_if_incomplete(found.silent)


def _for_node(text: str, option: str) -> str:
    """Give a time this machine's zone. A duration counts back by the clock of the node."""
    if not text or is_duration(text):
        return text
    with usage_errors():
        return iso_time(past_ms(text, int(time.time() * 1000), field=option))


def _print_logs(found: Logs) -> None:
    for one in found.events:
        _print_event(one)
    if found.reach and not found.events:
        err.say("no event matches")
    if found.omitted:
        err.say(f"not shown: {counted(found.omitted, 'earlier event')}; use --limit, --level or --until")
    for node, reach in found.reach.items():
        err.say(f"{node}: {_reach_in_words(reach)}")


def _print_event(one: LogEvent) -> None:
    words = [local_time(one.unix_ms), one.node, f"{one.level:7}", one.event]
    for name, text in one.fields.items():
        if name != "exception":
            words.append(f"{name}={text if _WORD.fullmatch(text) else json.dumps(text, ensure_ascii=False)}")
    out.say(" ".join(words))
    # Indented, so that no text in a traceback can pass for an event.
    for line in one.fields.get("exception", "").splitlines():
        out.say(f"    {line}")


def _reach_in_words(reach: LogReach) -> str:
    dropped = "".join(f", {level} only to {local_time(unix_ms)}" for level, unix_ms in reach.dropped_unix_ms.items())
    return f"reaches back to its start at {local_time(reach.started_unix_ms)}{dropped}; log.level is {reach.level}"
