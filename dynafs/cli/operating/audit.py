"""`dynafs audit`: who did what, by the logs of all nodes."""

from collections.abc import Awaitable, Callable, Iterable
from functools import partial
from typing import Annotated

import typer

from dynafs.api.operating.audit import AuditEntry
from dynafs.api.operating.audit_search import AuditEffect, AuditMatch, AuditPage
from dynafs.api.sizes import human_size
from dynafs.api.times import local_time
from dynafs.cli.connection import Connection, connected
from dynafs.cli.drawing import waiting_bar
from dynafs.cli.key_names import key_words
from dynafs.cli.output import EXIT_REFUSED, EXIT_USAGE, fail
from dynafs.cli.targets import bucket_alone, path_argument
from dynafs.cli.terminal import err, out, print_text, shown
from dynafs.client import DynafsClient
from dynafs.errors import ServerRefused

_HEADINGS = ("time", "node", "key", "client", "operation", "class", "object", "result")
#: A longer cell shifts the rest of its row only.
_COLUMN_WIDTH_MAX = 48
_OPERATION_HELP = "read, list, write, delete, other, or a name such as PutBucketPolicy. Repeatable."


@connected
def audit(
    connection: Connection,
    target: Annotated[
        str | None, path_argument("A bucket, folder or object, or just a name; * is any text.", "[BUCKET[/PATH]]")
    ] = None,
    *,
    bucket: Annotated[
        str, typer.Option("--bucket", metavar="BUCKET", help="Instead of the argument.", parser=bucket_alone)
    ] = "",
    prefix: Annotated[str, typer.Option("--prefix", metavar="PREFIX", help="Objects whose paths begin so.")] = "",
    key: Annotated[
        str,
        typer.Option("--key", metavar="KEY", help="Id or name of a key or session."),
    ] = "",
    operations: Annotated[list[str] | None, typer.Option("--operation", metavar="NAME", help=_OPERATION_HELP)] = None,
    address: Annotated[str, typer.Option("--client", metavar="ADDRESS", help="An IP address or network.")] = "",
    since: Annotated[
        str | None, typer.Option("--since", metavar="TIME", help="Such as 2h, yesterday or '2026-12-24 18:30'.")
    ] = None,
    until: Annotated[str | None, typer.Option("--until", metavar="TIME", help="Only entries before this time.")] = None,
    limit: Annotated[int, typer.Option("--limit", min=1, max=1_000_000, help="Stop after this many entries.")] = 100,
    after: Annotated[str, typer.Option("--after", metavar="POSITION", help="Continue a search that stopped.")] = "",
) -> None:
    """Search the audit logs of all nodes, the newest entry first. Exit code 1 if a node does not answer, or if nothing
    matches but the logs have gaps."""
    if target is not None and bucket:
        fail("name the bucket as an argument or with --bucket, not both", EXIT_USAGE)
    name = "" if prefix else target or ""
    bucket, _, path = (target or bucket).partition("/")
    if path.endswith("/"):
        prefix = path + prefix
        path = ""

    async def search(client: DynafsClient) -> AuditPage:
        with waiting_bar("searching") as update:
            ask = partial(
                client.audit,
                key=key,
                operation=",".join(operations or ()),
                client=address,
                since=since,
                until=until,
                limit=limit,
                cursor=after,
                on_progress=lambda page: update(f"searching: {len(page.matches):,} found", None),
            )
            return await _search(ask, name, bucket, path, prefix)

    found = connection.talk(search)
    connection.show(found, _print_result)
    if name and not found.matches and not connection.as_json:
        err.warn("names must match in full and in case; for a part of one, write '*PART*'", word="note")
    for text in found.warnings:
        err.warn(text)
    if found.silent or (found.warnings and not found.matches):
        raise typer.Exit(EXIT_REFUSED)


async def _search(
    ask: Callable[..., Awaitable[AuditPage]], name: str, bucket: str, path: str, prefix: str
) -> AuditPage:
    """Search by a name if there is one. A node of the previous release takes only an exact path or prefix."""
    if name:
        try:
            return await ask(name=name)
        except ServerRefused as error:
            if "*" in name or error.evidence.get("field") != "name":
                raise
    return await ask(bucket, path, prefix=prefix)


def _print_result(found: AuditPage) -> None:
    if found.matches:
        print_matches(found.matches)
    elif found.warnings:
        out.say("no match, but the search is incomplete")
    else:
        out.say("no match, as far back as the logs reach")
    if found.cursor is not None:
        err.warn(f"there may be older entries: raise --limit, or continue with --after {found.cursor}", word="note")
    for text in found.notes:
        err.warn(text, word="note")


def print_matches(matches: Iterable[AuditMatch]) -> None:
    """Print a row for each effect. A table of rich would cut names off, and is too slow for many rows."""
    rows = [_HEADINGS, *(_row(match, effect) for match in matches for effect in match.effects)]
    widths = [min(max(map(len, column)), _COLUMN_WIDTH_MAX) for column in zip(*rows, strict=True)]
    for row in rows:
        print_text("  ".join(map(str.ljust, row, widths, strict=False)).rstrip() + "\n")


def _row(match: AuditMatch, effect: AuditEffect) -> tuple[str, ...]:
    entry = match.entry
    cells = (
        local_time(entry.unix_ms),
        match.node,
        _sender(entry),
        entry.address,
        match.operation,
        effect.kind,
        effect.name or entry.path,
        _result(entry, effect),
    )
    return tuple(shown(cell) or "-" for cell in cells)


def _sender(entry: AuditEntry) -> str:
    if entry.claimed_key and not entry.key:
        return f"{entry.claimed_key} (unproven)"
    key = key_words(entry.key, entry.key_name)
    if entry.parent:
        key += f", service account of {entry.parent}"
    if entry.link:
        key = f"{key}, link {entry.link}".removeprefix(", ")
    return f"{key}, session {entry.session_name or entry.session}" if entry.session else key


def _result(entry: AuditEntry, effect: AuditEffect) -> str:
    parts = [effect.error or "ok", *(f"version {one}" for one in effect.versions)]
    parts += [f"rule {entry.rule}"] if entry.rule else []
    parts += [entry.denied_by] if entry.denied_by and effect.error else []
    parts += [f"{human_size(entry.sent_bytes)} sent"] if entry.sent_bytes and not effect.error else []
    parts += [f"and {entry.suppressed:,} more refusals of this client"] if entry.suppressed else []
    return ", ".join(parts)
