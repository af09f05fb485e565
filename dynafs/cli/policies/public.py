"""`dynafs public`: list and close what requests without a key may do."""

import json
import shlex
from collections.abc import Iterator
from contextlib import suppress
from typing import Annotated

import typer

from dynafs.api.public import PublicClosure, PublicEntries, PublicEntry
from dynafs.cli.connection import Connection, connected
from dynafs.cli.options import given_connection, shared_options
from dynafs.cli.output import EXIT_REFUSED, fail
from dynafs.cli.targets import bucket_alone
from dynafs.cli.terminal import err, out
from dynafs.client import DynafsClient
from dynafs.core.access import ANONYMOUS_ID
from dynafs.core.files.name import check_bucket
from dynafs.errors import DynafsError, RequestInvalid
from dynafs.errors.counts import counted

#: Of a longer list of names, a line shows these.
NAMES_MAX = 5
NO_TOKEN = "this node has no http.token, so its native API lets everyone who reaches it do everything"  # noqa: S105

public_app = typer.Typer(no_args_is_help=True, rich_markup_mode=None, callback=shared_options)


def _checked(bucket: str | None) -> str | None:
    """An unset shell variable must not stand for all buckets."""
    try:
        return bucket if bucket is None else check_bucket(bucket)
    except RequestInvalid as error:
        raise typer.BadParameter(error.message) from None


BucketArgument = Annotated[
    str | None,
    typer.Argument(metavar="[BUCKET]", parser=bucket_alone, callback=_checked, help="One bucket; default: all."),
]


@public_app.command("list")
@connected
def list_public(connection: Connection, bucket: BucketArgument = None) -> None:
    """List every ACL, grant and policy statement that admits requests without a key."""
    connection.report(lambda client: client.public_access(bucket), _print_entries)
    _warn_of_links(connection, bucket)


def _print_entries(found: PublicEntries) -> None:
    for entry in found.entries:
        out.say(_described(entry) + ("; a Deny may refuse some of it" if entry.has_deny else ""))
        if entry.statement:
            out.say(f"  {entry.statement}")
    if not found.needs_key:
        err.warn(NO_TOKEN)
    elif not found.entries:
        out.say("nothing is public")


def _warn_of_links(connection: Connection, bucket: str | None) -> None:
    """Links to folders are not public, since they have a secret, but whoever checks a bucket wants to know of them."""

    async def count(client: DynafsClient) -> int:
        with suppress(DynafsError):  # the result above must not turn into a failure
            return sum(not one.suspended_by for one in await client.links(bucket))
        return 0

    if number := connection.talk(count):
        err.warn(f"visitors can still use {counted(number, 'link')} to folders; see `dynafs share --list`")


def _described(entry: PublicEntry) -> str:
    source = {"acl": "ACL", "file_acls": "the ACL public-read of single objects"}.get(entry.source, entry.source)
    if entry.statement:
        source = f"Statement[{entry.statement_index}] of the policy"
    line = f"{entry.bucket}: {_some(entry.rights)} in {', '.join(entry.places)} by {source}"
    reason = "the expiry of the key anonymous" if entry.suspended_by == "expiry" else entry.suspended_by
    return f"{line} (suspended by {reason})" if reason else line


def _some(names: list[str]) -> str:
    more = len(names) - NAMES_MAX
    return ", ".join(names[:NAMES_MAX]) + (f" and {more} more" if more > 0 else "")


@public_app.command()
@connected
def close(
    connection: Connection,
    context: typer.Context,
    bucket: BucketArgument = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Show what would change, and change nothing.")] = False,
) -> None:
    """Make every request without a key fail, and print how to undo that.

    Public ACLs and grants are withdrawn. Statements for "*" get the condition that the caller has a key.
    """
    screen = err if connection.as_json else out
    dynafs = shlex.join(["dynafs", *given_connection(context)])

    def tell(part: PublicClosure) -> None:
        for entry in part.withdrawn:
            screen.say(f"{'would withdraw' if dry_run else 'withdrawn'}, also for keys: {_described(entry)}")
        for entry in part.narrowed:
            screen.say(f"{'would limit' if dry_run else 'limited'} to callers with a key: {_described(entry)}")
        if not dry_run and (commands := dict.fromkeys(_reopening(part, dynafs))):
            screen.say("to reopen:")
            for command in commands:
                screen.say(f"  {command}")

    def conclude(found: PublicClosure) -> None:
        if not (found.withdrawn or found.narrowed) and found.needs_key:
            out.say("nothing is public")
        elif not dry_run and found.needs_key:
            out.say("closed; all nodes follow within 5 s")

    closure = connection.talk(lambda client: client.close_public_access(bucket, dry_run=dry_run, on_progress=tell))
    connection.show(closure, conclude)
    _warn_of_links(connection, bucket)
    for node in closure.nodes_down:
        err.warn(f"{node} is down; if it is only cut off, it follows the former public grants until it is back")
    if not closure.needs_key:
        fail(NO_TOKEN, EXIT_REFUSED)


def _reopening(closure: PublicClosure, dynafs: str) -> Iterator[str]:
    for entry in closure.withdrawn:
        if entry.source == "file_acls":
            yield f"{dynafs} acl {entry.bucket} on"
        elif entry.suspended_by == "IgnorePublicAcls":
            acl = "public-read-write" if "write" in entry.rights else "public-read"
            yield f"aws s3api put-bucket-acl --bucket {entry.bucket} --acl {acl}"
        elif not entry.statement:
            yield f"{dynafs} key allow {ANONYMOUS_ID} {shlex.quote(entry.places[0])} {','.join(entry.rights)}"
    for bucket, text in closure.former_policies.items():
        document = json.loads(text)
        line = json.dumps(document, ensure_ascii=False, separators=(",", ":"))
        if not line.isprintable():
            line = json.dumps(document, separators=(",", ":"))
        yield f"printf %s {shlex.quote(line)} | {dynafs} policy set {bucket} -"


def warn_of_public_policies(connection: Connection, key_id: str) -> None:
    """Whoever looks at the anonymous key or ends it may take it for all public access, so name what it leaves out."""

    async def check(client: DynafsClient) -> None:
        try:
            entries = (await client.public_access()).entries
        except DynafsError as error:
            err.warn(f"bucket policies can admit requests without a key too, and were not checked: {error.message}")
            return
        found = [one for one in entries if (one.statement or one.source == "file_acls") and not one.suspended_by]
        sources = " and ".join(sorted({"bucket policies" if one.statement else "ACLs of objects" for one in found}))
        if buckets := sorted({one.bucket for one in found}):
            err.warn(
                f"whatever this key may do, {sources} admit requests without a key to {_some(buckets)}; "
                "`dynafs public list` shows all public access, and `dynafs public close` ends it"
            )

    if key_id == ANONYMOUS_ID:
        connection.talk(check)
