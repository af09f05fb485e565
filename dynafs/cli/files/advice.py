"""What to type instead: for a local path where a bucket belongs, the reverse, and a folder without -r.

`aws s3 cp` and `mc cp` also upload and download. Here `cp` cannot: `docs/a` may be a local file and one in a bucket.
"""

import os
import re
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager, suppress
from pathlib import PureWindowsPath

import typer

from dynafs.cli.connection import FileConnection
from dynafs.cli.files.comparison import policy_of
from dynafs.cli.output import EXIT_USAGE, fail
from dynafs.cli.targets import is_url
from dynafs.cli.terminal import shell_line
from dynafs.client.files import FileClient
from dynafs.client.portable import IS_WINDOWS
from dynafs.core.files.name import BUCKET_PATTERN
from dynafs.errors import DynafsError, NotFound, ServerRefused

_PURPOSES = {"put": "to upload", "get": "to download", "cp": "to copy within the cluster"}


def is_plainly_local(text: str) -> bool:
    """Return whether an argument begins as no bucket's name does."""
    return text.startswith((".", "/", "~")) or (IS_WINDOWS and bool(PureWindowsPath(text).anchor))


def instead(command: str, sources: Sequence[str], target: str, *, is_recursive: bool) -> list[str]:
    """Return the lines that suggest `put`, `get` or `cp` for these arguments."""
    has_folder = is_recursive or (command == "put" and any(map(os.path.isdir, sources)))
    start = ["dynafs", command, "-r"] if has_folder else ["dynafs", command]
    groups = [[source] for source in sources] if command == "get" else [sources]
    return [f"{_PURPOSES[command]}: {shell_line([*start, *group, target])}" for group in groups[:3]]


def refuse_local_paths(
    connection: FileConnection, command: str, sources: Sequence[str], target: str, *, is_recursive: bool
) -> None:
    """Exit with a usage error if an argument of `cp` or `mv` is meant as a local path."""
    has_url = any(map(is_url, [*sources, target]))

    def is_local(text: str) -> bool:
        if is_url(text):
            return False
        first, slash, _ = text.partition("/")
        # A path that exists here may exist in the cluster too, unless it lacks the slash of BUCKET/PATH or the s3://
        # of the other arguments.
        is_likely = os.path.lexists(first) and (has_url or not (slash or is_recursive))
        return text == "-" or is_plainly_local(text) or is_likely

    source = next(filter(is_local, sources), None)
    is_download = is_local(target) or not (source or is_recursive or "/" in target)
    if source is None and not is_download:
        # With aws, `mv s3://a/b new/` makes a local folder. It must not move the file to a new bucket instead.
        is_mixed = has_url and not is_url(target)
        if not (is_mixed and _is_new_bucket(connection, target.partition("/")[0])):
            return
    other = "get" if source is None else "put"
    advice = [] if source and is_download else instead(other, sources, target, is_recursive=is_recursive)
    problem = f"'{source or target}' looks like a local path, but {command} works within the cluster"
    fail(problem, EXIT_USAGE, [*advice, "for an object in the cluster, write s3://BUCKET/PATH"])


def refuse_url(local: str, sources: Sequence[str], target: str, *, is_recursive: bool) -> None:
    """Exit with a usage error if `local`, an argument of `put` or `get` that must be a local path, is a URL."""
    if not is_url(local):
        return
    is_upload = not is_url(sources[0]) and (is_plainly_local(sources[0]) or os.path.lexists(sources[0]))
    is_download = not is_url(target) and (is_plainly_local(target) or "/" not in target)
    advice = instead("put" if is_upload else "get" if is_download else "cp", sources, target, is_recursive=is_recursive)
    fail(f"'{local}' is in the cluster, but a local path belongs here", EXIT_USAGE, advice)


def refuse_pattern(target: str, *, is_of_deleted: bool) -> None:
    """Exit with a usage error if BUCKET/PREFIX, which has matched nothing, is probably meant as a pattern."""
    if wildcard := re.search("[*?]", target):
        folder = target[: target.rfind("/", 0, wildcard.start()) + 1]
        rest = target.removeprefix(folder)
        pattern = target.partition("/")[2] if "/" in rest else rest
        words = [*filter(None, [folder]), "--name", pattern or "*", *["--deleted"] * is_of_deleted]
        problem = f"no name begins with '{target}', where * and ? are plain characters"
        fail(problem, EXIT_USAGE, [f"to search by a pattern: {shell_line(['dynafs', 'find', *words])}"])


@asynccontextmanager
async def advice_if_missing(client: FileClient, source: str, upload_to: str = "") -> AsyncIterator[None]:
    """Add a note to the error if a file is not found because it is a folder, or a local one.

    upload_to: the target of a `cp`.
    """
    try:
        yield
    except (NotFound, ServerRefused) as error:
        if isinstance(error, NotFound) or error.remote_code == NotFound.code:
            if await _is_folder(client, source):
                error.add_note(f"'{source}' is a folder; add -r to take its objects")
            elif upload_to and os.path.lexists(source):  # noqa: ASYNC240
                error.add_note(*instead("put", [source], upload_to, is_recursive=False))
        raise


@contextmanager
def followed_by(note: Callable[[], None]) -> Iterator[None]:
    """Print a note after the block, also if the command fails. Not after Ctrl-C, which must not wait for a node."""
    try:
        yield
    except typer.Exit:
        note()
        raise
    note()


def _is_new_bucket(connection: FileConnection, bucket: str) -> bool:
    async def is_missing(client: FileClient) -> bool:
        with suppress(DynafsError):  # the write reports it
            return await policy_of(client, bucket) is None
        return False

    return bool(BUCKET_PATTERN.fullmatch(bucket)) and connection.talk(is_missing)


async def _is_folder(client: FileClient, target: str) -> bool:
    """Return whether this key can see files below BUCKET/PATH."""
    bucket, _, path = target.partition("/")
    with suppress(DynafsError):
        async for _entry in client.list(bucket, f"{path.removesuffix('/')}/", "/"):
            return True
    return False
