"""`dynafs ls`, `stat` and `outcome`."""

import sys
from functools import partial
from typing import Annotated

import msgspec
import typer

from dynafs.api.buckets import Bucket
from dynafs.api.files import FileMetadata, ListedFile
from dynafs.api.headers import ENCRYPTION
from dynafs.api.outcomes import Outcome
from dynafs.api.times import iso_time, local_time
from dynafs.api.versions import VersionEntry
from dynafs.cli.connection import FileConnection, connected
from dynafs.cli.files.advice import refuse_pattern
from dynafs.cli.history.deleted_buckets import deleted_buckets, mention_deleted, print_deleted_buckets
from dynafs.cli.history.options import (
    AtOption,
    Gaps,
    VersionIdOption,
    locks_of,
    selector_of,
    unavailable_lines,
    understood,
)
from dynafs.cli.options import HumanReadableOption, NullOption
from dynafs.cli.output import EXIT_USAGE, fail, human_size, split_target
from dynafs.cli.targets import FileArgument, path_argument
from dynafs.cli.terminal import err, out, print_null
from dynafs.client import Prefix
from dynafs.client.files import FileClient
from dynafs.client.folders import list_permitted


@connected
def ls(
    connection: FileConnection,
    target: Annotated[str, path_argument("Objects to list; without it, all buckets.", "BUCKET[/PREFIX]")] = "",
    recursive: Annotated[
        bool, typer.Option("--recursive", "-r", help="List all objects, also those with more / in their names.")
    ] = False,
    null: NullOption = False,
    long: Annotated[bool, typer.Option("--long", "-l", help="Show times also without a terminal.")] = False,
    _human_readable: HumanReadableOption = False,
    *,
    versions: Annotated[bool, typer.Option("--versions", help="List all versions and delete markers.")] = False,
    at: AtOption = None,
    deleted: Annotated[
        bool, typer.Option("--deleted", help="List deleted objects that can be brought back; with --at, since then.")
    ] = False,
) -> None:
    """List buckets with their sizes, or the objects in a bucket.

    On a terminal, each object has the local time of its last write. For sizes, prefer `dynafs du`, which also adds
    up folders. --deleted shows when and by which key each object was deleted. With --versions, it lists all versions
    in the trash, and without a bucket the deleted buckets.

    Control characters in names are escaped, for example as \\n. Scripts get exact names with --json or --null.
    """
    if null and connection.as_json:
        fail("--null and --json: use one of them", EXIT_USAGE)
    bucket, _, prefix = target.partition("/")
    refuse_pattern(bucket, is_of_deleted=deleted)
    delimiter = "" if recursive else "/"
    gaps = Gaps()
    if (versions or at is not None or (deleted and null)) and not bucket:
        fail("--versions, --at, and --deleted with --null need a bucket", EXIT_USAGE)
    if deleted and not bucket:
        connection.report(deleted_buckets, print_deleted_buckets)
        return
    if versions:
        if null or at is not None:
            fail("--versions goes with neither --at nor --null", EXIT_USAGE)
        connection.report(lambda client: _versions(client, target, delimiter, is_trash=deleted), _print_versions)
        return
    at = understood(at)

    async def work(client: FileClient) -> list[ListedFile | Prefix | Bucket]:
        if not bucket:
            return [one async for one in client.described_buckets()]
        return await list_permitted(
            lambda start: client.list(bucket, start, delimiter, at=at, deleted=deleted, on_page=gaps.note), prefix
        )

    rows = connection.talk(work)
    if deleted and not rows:
        connection.talk(partial(mention_deleted, bucket=bucket))
    for line in unavailable_lines(gaps.unavailable):
        err.warn(line)
    render = _print_deleted if deleted and not null else partial(_print_rows, bucket, has_nulls=null, is_long=long)
    connection.show(rows, render)
    if gaps.exit_code:
        raise typer.Exit(gaps.exit_code)
    if not rows:
        refuse_pattern(target, is_of_deleted=deleted)


async def _versions(client: FileClient, target: str, delimiter: str, *, is_trash: bool) -> list[VersionEntry | Prefix]:
    bucket, _, prefix = target.partition("/")
    rows = await list_permitted(lambda start: client.list_versions(bucket, start, delimiter, trash=is_trash), prefix)
    if not rows:
        refuse_pattern(target, is_of_deleted=is_trash)
    return rows


def _print_rows(bucket: str, rows: list[ListedFile | Prefix | Bucket], *, has_nulls: bool, is_long: bool) -> None:
    if has_nulls:
        print_null(_name_of(row) if isinstance(row, Bucket) else f"{bucket}/{_name_of(row)}" for row in rows)
        return
    has_times = bucket and (is_long or sys.stdout.isatty())
    for row in rows:
        out.say(f"{_time_of(row) if has_times else ''}{_size_of(row):>12}  {_name_of(row)}")


def _print_deleted(rows: list[ListedFile | Prefix | Bucket]) -> None:
    endings = [row.ended or None if isinstance(row, ListedFile) else None for row in rows]
    width = max((len(one.key) for one in endings if one), default=0)
    for row, ended in zip(rows, endings, strict=True):
        when, key = (local_time(ended.unix_ms), ended.key) if ended else ("", "")
        out.say(f"{when:<19}  {key:<{width}}{_size_of(row):>12}  {_name_of(row)}")


def _print_versions(rows: list[VersionEntry | Prefix]) -> None:
    path = None
    for row in rows:
        if isinstance(row, Prefix):
            out.say(row.prefix)
            continue
        if row.path != path:
            out.say(path := row.path)
        size = "deleted" if row.is_delete_marker else human_size(row.size_bytes)
        notes = [*(["latest"] if row.is_latest else []), *locks_of(row)]
        if ended := row.ended:
            by = f" by {ended.key}" if ended.key else ""
            notes.append(f"{'deleted' if ended.is_delete else 'replaced'} {local_time(ended.unix_ms)}{by}")
        out.say(f"  {iso_time(row.modified_unix_ms)}  {size:>10}  {row.version_id}  {', '.join(notes)}".rstrip())


def _name_of(row: ListedFile | Prefix | Bucket) -> str:
    match row:
        case ListedFile():
            return row.path
        case Prefix():
            return row.prefix
        case Bucket():
            return f"{row.bucket}/"


def _time_of(row: ListedFile | Prefix | Bucket) -> str:
    return f"{local_time(row.modified_unix_ms) if isinstance(row, ListedFile) else '':<19}"


def _size_of(row: ListedFile | Prefix | Bucket) -> str:
    if isinstance(row, Prefix):
        return ""
    if isinstance(row, Bucket):
        return "unknown" if row.size_bytes is None else human_size(row.size_bytes)
    return f"{row.siblings + 1} versions" if row.siblings else human_size(row.size_bytes)


@connected
def stat(
    connection: FileConnection, target: FileArgument, *, version_id: VersionIdOption = None, at: AtOption = None
) -> None:
    """Show an object's version, metadata, tags, and where its data is stored.

    For replicas, prefer `dynafs explain`; this adds the metadata, and the nodes of each chunk.
    """
    bucket, path = split_target(target)
    at = understood(at, version_id)

    async def work(client: FileClient) -> FileMetadata:
        selector = await selector_of(client, bucket, path, version_id, at)
        found = await client.stat(bucket, path, **selector)
        chunks = found.chunks
        more = found
        while more.next is not None:
            more = await client.stat(bucket, path, first=more.next, **selector)
            chunks = chunks + more.chunks
        return msgspec.structs.replace(found, chunks=chunks, next=None)

    connection.report(work, _print_stat)


@connected
def outcome(
    connection: FileConnection,
    key: Annotated[str, typer.Argument(metavar="KEY", help="The --request-key or Idempotency-Key of the write.")],
) -> None:
    """Show what became of a write that failed or was cut off: done, not done, or unknown."""
    connection.report(lambda client: client.outcome(key), _print_outcome)


def _print_outcome(found: Outcome) -> None:
    file = found.file
    out.say(found.state.replace("_", " ") + (f"  {file.bucket}/{file.path}  etag {file.etag}" if file else ""))


def _print_stat(found: FileMetadata) -> None:
    rows = {
        "size": f"{human_size(found.size_bytes)} ({found.size_bytes} bytes)",
        "type": found.content_type,
        "version": found.version,
        "etag": found.etag,
        "chunks": found.chunk_count,
    }
    if found.version_id:
        rows["version id"] = found.version_id
    if found.version_id or sys.stdout.isatty():
        rows["written"] = iso_time(found.modified_unix_ms)
    rows |= {} if found.acl is None else {"acl": found.acl or "none"}
    rows |= {"encryption": found.headers[ENCRYPTION]} if ENCRYPTION in found.headers else {}
    if locks := locks_of(found):
        rows["lock"] = ", ".join(locks)
    for field, value in rows.items():
        out.say(f"{field:<13} {value}")
    for one in found.siblings:
        out.say(f"{'sibling':<13} {one.version}  {human_size(one.size_bytes)}")
    if found.siblings:
        out.warn(f"{len(found.siblings) + 1} concurrent versions; `dynafs get` explains how to choose one")
    for name, value in found.metadata.items():
        out.say(f"meta {name:<8} {value}")
    if found.tags and sys.stdout.isatty():
        for name, value in found.tags.items():
            out.say(f"tag {name:<9} {value}")
    copies = "  ".join(f"{node} {state}" for node, state in found.record.items())
    out.say(f"{'record':<13} {copies or 'in the trash'}" + ("  (contents inline)" if found.is_inline else ""))
    if found.chunks:
        from rich.table import Table  # noqa: PLC0415  `ls` does without rich

        table = Table("chunk", "id", "replicas", box=None, pad_edge=False)
        for chunk in found.chunks:
            copies = "  ".join(f"{node} {state}" for node, state in chunk.copies.items())
            fragments = "  ".join(f"{one.node} {one.state}" for one in chunk.fragments)
            table.add_row(str(chunk.index), chunk.id[:16], f"fragments: {fragments}" if fragments else copies)
        out.print(table)
