"""`dynafs find`."""

from collections.abc import AsyncIterator, Callable
from contextlib import ExitStack
from typing import Annotated, Any

import typer

from dynafs.api.search import FoundFile, FoundPage
from dynafs.api.times import local_time
from dynafs.cli.connection import FileConnection, connected
from dynafs.cli.files.advice import refuse_pattern
from dynafs.cli.history.options import unavailable_lines
from dynafs.cli.options import NullOption
from dynafs.cli.output import EXIT_REFUSED, EXIT_USAGE, fail, human_size, usage_errors
from dynafs.cli.targets import path_argument
from dynafs.cli.terminal import err, out, print_json, print_null, shell_line
from dynafs.client.files import FileClient
from dynafs.core.files.criteria import Sort


class _Results:
    """Prints objects as they arrive, and on a terminal the progress in between."""

    def __init__(self, *, as_json: bool, has_nulls: bool) -> None:
        if has_nulls and as_json:
            fail("--null and --json: use one of them", EXIT_USAGE)
        self._kept: list[FoundFile] | None = [] if as_json else None
        self._has_nulls = has_nulls
        self._unavailable: list[str] = []
        self._update: Callable[[str], None] | None = None
        self._spinner = ExitStack()
        self.searched = 0
        self.is_empty = True

    def note(self, page: FoundPage) -> None:
        """Take in a page before its objects."""
        self.searched += page.searched
        self._unavailable += page.unavailable
        if page.cursor is not None:
            self._update = self._update or self._spinner.enter_context(err.waiting("searching"))
            self._update(f"searching: about {self.searched:,} objects so far")

    def _add(self, file: FoundFile) -> None:
        self.is_empty = False
        if self._kept is not None:
            self._kept.append(file)
            return
        self._spinner.close()
        self._update = None
        if self._has_nulls:
            print_null([f"{file.bucket}/{file.path}"])
        else:
            out.say(f"{local_time(file.time_unix_ms)}{human_size(file.size_bytes):>12}  {file.bucket}/{file.path}")

    async def print(self, found: AsyncIterator[FoundFile]) -> None:
        """Print all results, and exit with an error if some may be missing."""
        with self._spinner, usage_errors():
            async for one in found:
                self._add(one)
        if self._kept is not None:
            print_json(self._kept)
        for line in unavailable_lines(self._unavailable):
            err.warn(line)
        if self._unavailable:
            raise typer.Exit(EXIT_REFUSED)


def _option(name: str, metavar: str, meaning: str) -> Any:
    return typer.Option(name, metavar=metavar, help=meaning)


@connected
def find(
    connection: FileConnection,
    target: Annotated[str | None, path_argument("Where to search; default: all buckets.", "BUCKET[/PREFIX]")] = None,
    name: Annotated[str | None, _option("--name", "PATTERN", "Such as '*.pdf'; with a /, for the whole path.")] = None,
    ignore_case: Annotated[bool, typer.Option("--ignore-case", "-i", help="Let --name match in any case.")] = False,
    larger: Annotated[str | None, _option("--larger", "SIZE", "Larger than this, such as 1GiB.")] = None,
    smaller: Annotated[str | None, _option("--smaller", "SIZE", "Smaller than this.")] = None,
    newer: Annotated[str | None, _option("--newer", "TIME", "Written after this: 2h, 7d or 2026-12-24.")] = None,
    older: Annotated[str | None, _option("--older", "TIME", "Written before this.")] = None,
    tag: Annotated[list[str] | None, _option("--tag", "KEY[=VALUE]", "With this tag; can be repeated.")] = None,
    metadata: Annotated[list[str] | None, _option("--metadata", "NAME[=VALUE]", "Likewise for metadata.")] = None,
    deleted: Annotated[bool, typer.Option("--deleted", help="Deleted objects, by the time of the delete.")] = False,
    sort: Annotated[Sort | None, typer.Option("--sort", help="The largest or the newest first.")] = None,
    reverse: Annotated[bool, typer.Option("--reverse", help="With --sort, the smallest or the oldest first.")] = False,
    limit: Annotated[int | None, typer.Option("--limit", metavar="N", min=1, help="Only the first N.")] = None,
    null: NullOption = False,
) -> None:
    """Search for objects by name, size, time, tags or metadata, also in subfolders.

    An object has to meet all conditions. In a pattern, * is any text without a slash, ** any text, ? one character,
    and [a-z] one of a set. Tags and metadata match only where your key may read them.
    """
    bucket, _, prefix = (target or "").partition("/")
    # An unset shell variable must not widen what goes on to `xargs dynafs rm`.
    if name == "" or (target is not None and not bucket):
        fail("--name needs a pattern" if name == "" else "name a bucket, or leave it out to search all", EXIT_USAGE)
    if reverse and not sort:
        fail("--reverse needs --sort", EXIT_USAGE)
    refuse_pattern(bucket, is_of_deleted=deleted)
    results = _Results(as_json=connection.as_json, has_nulls=null)

    async def work(client: FileClient) -> None:
        found = client.find(
            bucket or None,
            prefix,
            name=name or "",
            ignore_case=ignore_case,
            larger=larger,
            smaller=smaller,
            newer=newer,
            older=older,
            tags=_pairs("--tag", tag),
            metadata=_pairs("--metadata", metadata),
            deleted=deleted,
            sort=sort,
            reverse=reverse,
            limit=limit,
            on_page=results.note,
        )
        await results.print(found)

    connection.talk(work)
    if not results.searched:
        refuse_pattern(target or "", is_of_deleted=deleted)
    if name and results.is_empty and not (null or connection.as_json):
        _mention_folders(name.removesuffix("/"))


def _mention_folders(name: str) -> None:
    """Explain an empty result to someone who has searched for a folder, and would take it for gone."""
    if name and "/" not in name:
        option = shell_line(["--name", f"**/{name}/**"])
        err.warn(f"no object matches; for those in a folder of this name, use {option}", word="note")


def _pairs(option: str, texts: list[str] | None) -> dict[str, str | None]:
    pairs: dict[str, str | None] = {}
    for text in texts or ():
        name, equals, value = text.partition("=")
        if not name or name in pairs:
            fail(f"{option} {text}: write NAME=VALUE or NAME, and each name once", EXIT_USAGE)
        pairs[name] = value if equals else None
    return pairs
