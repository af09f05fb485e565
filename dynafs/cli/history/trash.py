"""`dynafs trash`: what the trash of a bucket holds, how long it keeps versions, and emptying it."""

import time
from typing import Annotated

import typer

from dynafs.api.times import local_time
from dynafs.api.trash import BucketTrash, EmptiedTrash, keep_text, parse_keep_s
from dynafs.cli.connection import Connection, connected
from dynafs.cli.history.deleted_buckets import BucketIdOption, mention_deleted
from dynafs.cli.layout import print_table, say
from dynafs.cli.options import YesOption
from dynafs.cli.output import EXIT_USAGE, confirm, fail, fail_for, human_size, usage_errors
from dynafs.cli.targets import path_argument
from dynafs.cli.terminal import err, out, shown
from dynafs.errors.counts import counted

_REASONS = {
    "disk": "a disk was filling up; see `dynafs space`",
    "limit": "it has reached its limit, and dropped the versions that lived shortest",
    "emptied": "an operator has emptied it, or a part of it",
    "new": "it was off or shorter before",
}
_SHORT_REASONS = {"disk": "full disk", "limit": "its limit", "emptied": "emptied", "new": "new", "": ""}


@connected
def trash(
    connection: Connection,
    target: Annotated[
        str | None,
        path_argument("A bucket; with --empty also an object or folder. Default: list all.", "BUCKET[/PATH]"),
    ] = None,
    keep: Annotated[
        str | None, typer.Option("--keep", metavar="PERIOD", help="Keep versions for 12h or 7d; also off or default.")
    ] = None,
    empty: Annotated[bool, typer.Option("--empty", help="Erase what it holds permanently; asks first.")] = False,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only show what --empty or --keep would do.")] = False,
    yes: YesOption = False,
    *,
    bucket_id: BucketIdOption = None,
) -> None:
    """Show, change or empty the trash, which keeps deleted and overwritten objects.

    An admin of the bucket may see it and lengthen its time; only operators may shorten or empty it.

    `dynafs ls --deleted` lists what it holds, and `dynafs restore` brings that back.
    """
    bucket, _, path = (target or "").partition("/")
    if empty and keep is not None:
        fail("--empty and --keep: use one of them", EXIT_USAGE)
    if dry_run and not empty and keep is None:
        fail("--dry-run needs --empty or --keep", EXIT_USAGE)
    if not bucket and (target is not None or empty or keep is not None or bucket_id is not None):
        fail("name a bucket, as in `dynafs trash photos`", EXIT_USAGE)
    if path and not empty:
        fail("only --empty takes a path; `dynafs ls --deleted BUCKET/PATH` lists what the trash has of it", EXIT_USAGE)
    if bucket_id == "":
        fail("--bucket-id: give an id from `dynafs ls --deleted`", EXIT_USAGE)
    if bucket and bucket_id is None:
        connection.talk(lambda client: mention_deleted(client, bucket))
    if empty:
        _empty(connection, bucket, bucket_id, path, is_dry_run=dry_run, asks=not yes)
    elif keep is not None:
        _keep(connection, bucket, bucket_id, keep, is_dry_run=dry_run, asks=not yes)
    elif bucket:
        connection.report(lambda client: client.trash(bucket, bucket_id=bucket_id), _print_trash)
    else:
        connection.report(lambda client: client.trashes(), _print_all)


def _keep(connection: Connection, bucket: str, its_id: str | None, text: str, *, is_dry_run: bool, asks: bool) -> None:
    with usage_errors():
        keep_s = parse_keep_s(text, "--keep")
    found = connection.talk(lambda client: client.trash(bucket, bucket_id=its_id))
    after_s = found.default_keep_s if keep_s is None else keep_s
    is_shorter = after_s < found.keep_s
    effect = f"The trash of {bucket} would keep versions for {keep_text(after_s)}"
    if not after_s:
        effect = f"The trash of {bucket} would be off, so that deletes and overwrites are final"
    if is_shorter:
        effect += ". That permanently erases " + ("older ones" if after_s else f"all that it holds ({_size(found)})")
    if is_dry_run:
        preview = {"bucket": bucket, "keep_s": after_s, "is_shorter": is_shorter, "dry_run": True}
        connection.show(preview, lambda _: say(f"{effect}."))
        return
    if is_shorter and asks:
        confirm(f"{effect}. Go on?")
    # If someone lengthens it meanwhile, nobody has agreed to a loss.
    may_shorten = is_shorter or not asks
    connection.report(
        lambda client: client.set_trash(bucket, keep_s, may_shorten=may_shorten, bucket_id=its_id), _print_trash
    )


def _empty(connection: Connection, bucket: str, its_id: str | None, path: str, *, is_dry_run: bool, asks: bool) -> None:
    if asks and not is_dry_run:
        found = connection.talk(lambda client: client.empty_trash(bucket, path, dry_run=True, bucket_id=its_id))
        confirm(shown(f"Permanently erase {_amount(found)}?"))
    done = connection.talk(lambda client: client.empty_trash(bucket, path, dry_run=is_dry_run, bucket_id=its_id))
    verb = "would permanently erase" if is_dry_run else "permanently erased"
    connection.show(done, lambda _: out.say(f"{verb} {_amount(done)}"))
    if not is_dry_run and done.until_unix_ms > 1000 * (time.time() + 1):
        err.warn(
            f"a node's clock may be ahead, so what is deleted until {local_time(done.until_unix_ms)} is erased too"
        )
    if done.versions_left:
        left = counted(done.versions_left, "version")
        fail_for([f"{left} cannot be erased before the future date that a wrong clock has given to them"])


def _amount(found: EmptiedTrash) -> str:
    amount = f"{counted(found.versions, 'version')} ({human_size(found.size_bytes)})"
    of_path = f" of {found.path}" if found.path else ""
    return f"{'' if found.is_count_complete else 'at least '}{amount}{of_path} from the trash of {found.bucket}"


def _size(found: BucketTrash) -> str:
    return "unknown" if found.size_bytes is None else human_size(found.size_bytes)


def _kept(found: BucketTrash) -> str:
    if found.awaits_upgrade:
        return "off until the upgrade is finished"
    return keep_text(found.keep_s) + (" (default)" if found.is_default else "")


def _print_trash(found: BucketTrash) -> None:
    out.say(f"keep      {_kept(found)}")
    if found.complete_since_unix_ms is None:
        step = (
            "see `dynafs status`" if found.awaits_upgrade else f"turn it on with: dynafs trash {found.bucket} --keep 3d"
        )
        out.say(f"deletes and overwrites are not kept; {step}")
        return
    limit = "" if found.limit_bytes is None else f"  (at most {human_size(found.limit_bytes)})"
    out.say(f"size      {_size(found)}{limit}")
    out.say(f"complete  since {local_time(found.complete_since_unix_ms)}")
    if found.shortened_by:
        out.say(f"          because {_REASONS[found.shortened_by]}")


def _print_all(trashes: list[BucketTrash]) -> None:
    rows = [
        {
            "bucket": one.bucket,
            "keep": _kept(one),
            "size": _size(one),
            "limit": human_size(one.limit_bytes) if one.limit_bytes and one.keep_s else "",
            "complete since": local_time(one.complete_since_unix_ms) if one.complete_since_unix_ms else "",
            "shortened": _SHORT_REASONS[one.shortened_by],
        }
        for one in trashes
    ]
    if rows:
        print_table(rows, list(rows[0]), optional=["limit"])
    else:
        out.say("there is no bucket whose trash this key may see")
