"""`dynafs cp` and `mv`: files and folders within the cluster."""

from secrets import token_hex
from typing import Annotated

import typer

from dynafs.cli.connection import Connection, connected
from dynafs.cli.files.bulk import Action, Outcome, Step, run_steps
from dynafs.cli.files.folders import RecursiveOption, files_at, finish
from dynafs.cli.output import EXIT_USAGE, fail, split_target
from dynafs.client import DynafsClient
from dynafs.client.requests.retries import asks_for_patience, with_retries
from dynafs.files import FileName

SourcesArgument = Annotated[list[str], typer.Argument(metavar="BUCKET/PATH", help="Files in the cluster.")]
TargetArgument = Annotated[
    str, typer.Argument(metavar="BUCKET/PATH", help="New name. If it ends in /, files keep their names.")
]


@connected
def cp(
    connection: Connection, sources: SourcesArgument, target: TargetArgument, recursive: RecursiveOption = False
) -> None:
    """Copy files within the cluster. Contents are not sent: both files refer to the same chunks."""

    async def work(client: DynafsClient) -> Outcome:
        names = await _new_names(client, sources, target, is_recursive=recursive)
        return await run_steps("copy", [Step(str(name), 0, _copy(client, name, to)) for to, name in names.items()])

    finish(connection.talk(work), "copied", as_json=connection.as_json)


@connected
def mv(
    connection: Connection, sources: SourcesArgument, target: TargetArgument, recursive: RecursiveOption = False
) -> None:
    """Move or rename files within the cluster. Contents are not sent. A file that changes meanwhile stays."""

    async def work(client: DynafsClient) -> Outcome:
        names = await _new_names(client, sources, target, is_recursive=recursive)
        return await run_steps("move", [Step(str(name), 0, _move(client, name, to)) for to, name in names.items()])

    finish(connection.talk(work), "moved", as_json=connection.as_json)


def _copy(client: DynafsClient, name: FileName, to: FileName) -> Action:
    return lambda _: with_retries(lambda: client.copy(name.bucket, name.path, to.bucket, to.path), asks_for_patience)


def _move(client: DynafsClient, name: FileName, to: FileName) -> Action:
    # Without a key, a second attempt does not find what the first one has moved.
    key = token_hex(16)
    return lambda _: with_retries(
        lambda: client.move(name.bucket, name.path, to.bucket, to.path, request_key=key), asks_for_patience
    )


async def _new_names(
    client: DynafsClient, sources: list[str], target: str, *, is_recursive: bool
) -> dict[FileName, FileName]:
    """Return {new name: present name}; exit with a usage error if one of these files would replace another."""
    if len(sources) > 1 and not target.endswith("/"):
        fail(f"'{target}': several files need a name that ends in /", EXIT_USAGE)
    names: dict[FileName, FileName] = {}
    for source in sources:
        bucket, path = (source.rstrip("/").partition("/")[::2]) if is_recursive else split_target(source)
        base = target + (path or bucket).rpartition("/")[2] if target.endswith("/") else target
        for name in await files_at(client, source) if is_recursive else [FileName(bucket, path)]:
            rest = name.path[len(path) :] if path else f"/{name.path}"
            if rest == "/" and "/" not in base:
                continue  # The empty file that marks a folder: a bucket needs none.
            new = FileName(*split_target(base + rest))
            if names.setdefault(new, name) != name:
                fail(f"'{names[new]}' and '{name}' would both become '{new}'", EXIT_USAGE)
    if inside := names.keys() & names.values():
        fail(f"'{min(inside)}' is one of the files, and would be overwritten by another one of them", EXIT_USAGE)
    return names
