"""`dynafs lifecycle`: rules that delete old files of a bucket, and uploads that were never completed."""

from typing import Annotated

import typer
from msgspec.structs import replace

from dynafs.api.buckets import Bucket
from dynafs.api.durations import parse_days
from dynafs.api.sizes import human_size, parse_size_bytes
from dynafs.cli.connection import Connection, connected
from dynafs.cli.output import usage_errors
from dynafs.cli.targets import BucketArgument
from dynafs.cli.terminal import err, out
from dynafs.client import DynafsClient
from dynafs.errors import ServerRefused
from dynafs.errors.counts import counted
from dynafs.files.lifecycle import KEPT_VERSIONS_MAX, FileFilter, Lifecycle, LifecycleRule

_Tags = Annotated[
    list[str] | None,
    typer.Option("--tag", metavar="KEY=VALUE", help="Only objects with this tag; repeat to require more."),
]
_Over = Annotated[
    str | None, typer.Option("--larger-than", metavar="SIZE", help="Only larger objects, such as 100MiB.")
]
_Under = Annotated[str | None, typer.Option("--smaller-than", metavar="SIZE", help="Only smaller objects.")]


@connected
def lifecycle(
    connection: Connection,
    bucket: BucketArgument,
    prefix: Annotated[
        str,
        typer.Option("--prefix", metavar="PREFIX", help="Objects whose paths begin like this; default: all objects."),
    ] = "",
    expire_days: Annotated[
        str,
        typer.Option("--expire-days", metavar="DAYS", help="Delete them so long after their last write; none: never."),
    ] = "",
    abort_days: Annotated[
        str,
        typer.Option(
            "--abort-uploads-days", metavar="DAYS", help="Delete uploads in parts that are not complete by then."
        ),
    ] = "",
    noncurrent_days: Annotated[
        str,
        typer.Option("--noncurrent-days", metavar="DAYS", help="Remove versions so long after they were replaced."),
    ] = "",
    keep_noncurrent: Annotated[
        str,
        typer.Option(
            "--keep-noncurrent", metavar="COUNT", help="Keep an object's newest noncurrent versions, at any age."
        ),
    ] = "",
    expire_markers: Annotated[
        bool | None,
        typer.Option("--expire-markers/--keep-markers", help="Remove delete markers that have no older versions."),
    ] = None,
    tags: _Tags = None,
    larger_than: _Over = None,
    smaller_than: _Under = None,
) -> None:
    """Show the rules that delete a bucket's objects, or change the rule for a prefix, tags and sizes.

    Days end at midnight UTC. An object that is written again stays as long again. Without --noncurrent-days,
    --keep-noncurrent removes all further versions at once.
    """
    given = {"expire_days": expire_days, "abort_uploads_days": abort_days, "noncurrent_days": noncurrent_days}
    with usage_errors():
        files = _parse_filter(prefix, tags or [], larger_than, smaller_than)
        changes = {name: _parse_days(text, f"--{name.replace('_', '-')}") for name, text in given.items() if text}
    if keep_noncurrent:
        changes["keep_noncurrent"] = _parse_versions(keep_noncurrent)
    elif noncurrent_days == "none":
        # On its own the count would remove more versions than before, not fewer.
        changes["keep_noncurrent"] = None
    if expire_markers is not None:
        changes["expire_markers"] = expire_markers or None

    async def work(client: DynafsClient) -> Bucket:
        found = await client.bucket(bucket)
        if not found.lifecycle.rules:
            await _check_visible(client, found)
        _warn_if_nothing_is_removed(found.lifecycle, files, changes)
        return await _change(client, found, files, changes) if changes else found

    connection.report(work, _print_rules)


async def _change(client: DynafsClient, found: Bucket, files: FileFilter, changes: dict[str, int | None]) -> Bucket:
    changed = await client.set_lifecycle(found.bucket, found.lifecycle.changed(files, **changes))
    disabled = {rule.id for rule in found.lifecycle.rules if not rule.is_enabled}
    for rule in changed.lifecycle.rules:
        if rule.is_enabled and rule.id in disabled and (others := _in_words(replace(rule, **dict.fromkeys(changes)))):
            err.warn(f"the rule for {_files_in_words(rule)} was disabled; its other clauses now apply too: {others}")
    return changed


def _warn_if_nothing_is_removed(current: Lifecycle, files: FileFilter, changes: dict[str, int | None]) -> None:
    if set(changes.values()) == {None} and current.rules and all(rule.filter != files for rule in current.rules):
        err.warn("nothing is removed: no rule has exactly this prefix, these tags and these sizes")


async def _check_visible(client: DynafsClient, bucket: Bucket) -> None:
    """Raise ServerRefused if the rules are hidden from this key: a change would drop them."""
    try:
        await client.json("GET", f"/v1/buckets/{bucket.bucket}/lifecycle", Lifecycle)
    except ServerRefused as error:
        # A public `read` shows the rules in the description, although this route refuses it.
        if error.status == 403 and "read" not in (bucket.public or ()):
            raise


def _parse_filter(prefix: str, pairs: list[str], over: str | None, under: str | None) -> FileFilter:
    """An empty option is an error: an unset shell variable must not widen the rule."""
    tags: dict[str, str] = {}
    for pair in pairs:
        key, equals, value = pair.partition("=")
        if not equals or key in tags:
            raise typer.BadParameter(f"--tag {pair[:50]!r}: write KEY=VALUE, and each key once")
        tags[key] = value
    sizes = {"--larger-than": over, "--smaller-than": under}
    limits = (None if text is None else parse_size_bytes(text, option) for option, text in sizes.items())
    return FileFilter(prefix, tags or None, *limits)


def _parse_days(text: str, option: str) -> int | None:
    return None if text == "none" else parse_days(text, option, bare_unit="d")


def _parse_versions(text: str) -> int | None:
    if text == "none":
        return None
    if not (text.isascii() and text.isdigit() and 0 < int(text[:6]) <= KEPT_VERSIONS_MAX and len(text) <= 5):
        raise typer.BadParameter(f"{text[:50]!r}: write a number of versions from 1 to {KEPT_VERSIONS_MAX}, or none")
    return int(text)


def _print_rules(found: Bucket) -> None:
    for rule in found.lifecycle.rules:
        out.say(f"{_files_in_words(rule)}  {_in_words(rule)}{'' if rule.is_enabled else '  (disabled)'}")
    if not found.lifecycle.rules:
        out.say("no rules: objects stay until they are deleted")


def _files_in_words(rule: LifecycleRule) -> str:
    conditions = [f"tagged {key}={value}" for key, value in (rule.tags or {}).items()]
    for word, size_bytes in (("larger", rule.size_bytes_over), ("smaller", rule.size_bytes_under)):
        if size_bytes is not None:
            # Exact, because it takes the same size to change the rule.
            size = human_size(size_bytes)
            conditions.append(f"{word} than {size if parse_size_bytes(size) == size_bytes else f'{size_bytes} B'}")
    return f"{rule.prefix or 'objects'} {' and '.join(conditions)}" if conditions else rule.prefix or "all objects"


def _in_words(rule: LifecycleRule) -> str:
    actions = []
    if rule.expire_days is not None:
        actions.append(f"deleted {counted(rule.expire_days, 'day')} after their last write")
    if rule.expire_on is not None:
        actions.append(f"deleted from {rule.expire_on} on")
    if rule.noncurrent_days or rule.keep_noncurrent:
        which = f" beyond the newest {rule.keep_noncurrent}" if rule.keep_noncurrent else ""
        when = f"after {counted(rule.noncurrent_days, 'day')}" if rule.noncurrent_days else "at once"
        actions.append(f"noncurrent versions{which} removed {when}")
    if rule.expire_markers is not None:
        actions.append(f"expired delete markers {'removed' if rule.expire_markers else 'left to other clauses'}")
    if rule.abort_uploads_days is not None:
        actions.append(f"uploads deleted after {counted(rule.abort_uploads_days, 'day')}")
    return ", ".join(actions)
