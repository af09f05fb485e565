"""`dynafs restore`: files as they were."""

import shlex
import time
from collections.abc import Callable
from contextlib import nullcontext
from functools import partial
from typing import Annotated

import typer

from dynafs.api.times import iso_time
from dynafs.api.versions import RestoreChange, RestoreProgress, RestoreReport
from dynafs.cli.connection import Connection, connected
from dynafs.cli.history.options import AtOption, Gaps, VersionIdOption, understood
from dynafs.cli.options import given_connection
from dynafs.cli.output import EXIT_REFUSED, EXIT_USAGE, complain, fail, split_target
from dynafs.cli.targets import (
    path_argument,
)
from dynafs.cli.terminal import err, out
from dynafs.client import DynafsClient
from dynafs.errors import BucketStateInvalid, NotFound

#: Between progress lines when there is no terminal.
LOG_INTERVAL_S = 2.0
_VERBS = {"restored": "restore", "deleted": "delete"}
_REASONS = {"unavailable": Gaps.REASON, "conflict": "it was written during the restore"}


@connected
def restore(
    connection: Connection,
    context: typer.Context,
    target: Annotated[str, path_argument("A bucket, a folder or a file.", "BUCKET[/PATH]")],
    at: AtOption = None,
    version_id: VersionIdOption = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", "-n", help="Only list what would change.")] = False,
) -> None:
    """Bring a bucket, folder or file back to what it was at an earlier time.

    Old versions become current again, and files created since are deleted. No version is removed, so a restore can be
    repeated and undone. BUCKET/a is the file a and the folder a/, not ab/.
    """
    absolute = understood(at, version_id)
    if version_id is not None:
        one = partial(_restore_version, target=target, version_id=version_id, is_dry_run=dry_run)
        line = f"{target} {'would be ' if dry_run else ''}restored from version {version_id}"
        connection.report(one, lambda _: out.say(line))
        return
    bucket, _, path = target.partition("/")
    if absolute is None or not bucket:
        fail("name a bucket and a time, as in: dynafs restore BUCKET --at 2h", EXIT_USAGE)
    narrator = _Narrator(
        shlex.join(["dynafs", *given_connection(context), "restore", target]), as_json=connection.as_json
    )

    async def work(client: DynafsClient) -> RestoreReport:
        # A dry run prints its lines instead: under a spinner, standard output would be redirected to the terminal.
        with nullcontext(lambda _: None) if dry_run else err.waiting(f"restoring {target}") as status:
            on_progress = partial(narrator.progress, status)
            report = await client.restore(
                bucket, path, at=absolute, dry_run=dry_run, on_begin=narrator.begin, on_progress=on_progress
            )
        if path and not any(report.counts.values()):
            raise NotFound("file or folder", target)
        return report

    report = connection.talk(work, is_bulk=True)
    connection.show(report | {"changes": narrator.changes}, lambda _: narrator.end(report))
    if not report.is_complete:
        raise typer.Exit(EXIT_REFUSED)


async def _restore_version(client: DynafsClient, target: str, version_id: str, *, is_dry_run: bool) -> object:
    bucket, path = split_target(target)
    if (await client.versioning(bucket)).status != "enabled":
        raise BucketStateInvalid(f"a restore could not be undone: turn versioning on in {bucket} first")
    if is_dry_run:
        return await client.stat(bucket, path, version_id=version_id)
    return await client.copy(bucket, path, bucket, path, version_id=version_id)


class _Narrator:
    """Prints what a restore does. changes: collected only for --json."""

    def __init__(self, command: str, *, as_json: bool) -> None:
        self._command, self._as_json = command, as_json
        self._examined = self._changed = 0
        self._logged_s = time.monotonic()
        self.changes: list[RestoreChange] = []

    def begin(self, report: RestoreReport) -> None:
        """Print the commands before the first change, so that they are there however this process ends."""
        for warning in report.warnings:
            err.warn(warning)
        if not report.dry_run:
            err.say(f"to repeat: {self._command} --at {iso_time(report.at_unix_ms)}")
            err.say(f"to undo:   {self._command} --at {iso_time(report.started_unix_ms)}")

    def progress(self, status: Callable[[str], None], page: RestoreProgress) -> None:
        """Report a page."""
        for change in page.changes:
            if change.action not in _VERBS:
                complain(f"{change.path}: {change.error.message if change.error else _REASONS[change.action]}")
            elif page.dry_run and not self._as_json:
                out.say(f"{_VERBS[change.action]:<8} {change.path}")
        if self._as_json:
            self.changes += page.changes
        self._examined += len(page.changes) + page.unchanged
        self._changed += sum(change.action in _VERBS for change in page.changes)
        line = f"{self._examined:,} files examined, {self._changed:,} changed"
        status(line)
        if not (err.is_interactive or page.dry_run) and time.monotonic() - self._logged_s >= LOG_INTERVAL_S:
            self._logged_s = time.monotonic()
            err.say(line)

    def end(self, report: RestoreReport) -> None:
        """Print the totals."""
        counts = ", ".join(f"{count} {action}" for action, count in report.counts.items() if count or action in _VERBS)
        out.say(f"would be {counts}" if report.dry_run else counts)
        if report.dry_run:
            err.say(f"to apply: {self._command} --at {iso_time(report.at_unix_ms)}")
