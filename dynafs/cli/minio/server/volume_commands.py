"""`dynafs minio import` and `dynafs minio remove`. They import a node's code late; see `main`."""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Annotated

import typer

from dynafs.cli.connection import Connection, connected_without_json
from dynafs.cli.minio.server.serving import serve_translated
from dynafs.cli.options import YesOption, data_directory, directory_path
from dynafs.cli.output import EXIT_REFUSED, EXIT_USAGE, fail, message_of
from dynafs.cli.terminal import out
from dynafs.errors import ConfigError, DynafsError
from dynafs.errors.counts import counted
from dynafs.system import loading_modules


@contextmanager
def _exiting_on_errors(code: int = EXIT_USAGE) -> Iterator[None]:
    try:
        yield
    except ConfigError as error:
        fail("MinIO's volume cannot be imported:", EXIT_USAGE, error.problems)
    except (DynafsError, OSError) as error:
        fail(message_of(error), code, getattr(error, "details", ()))


def import_volume(
    context: typer.Context,
    drives: Annotated[list[str], typer.Argument(metavar="DRIVE...", help="All drives, as for `minio server`.")],
    dry_run: Annotated[
        bool, typer.Option("--dry-run", help="Only show the report and the space needed; write nothing.")
    ] = False,
    to: Annotated[
        list[Path] | None,
        typer.Option(
            "--to",
            metavar="DIRECTORY",
            parser=directory_path,
            help="Make the store here, and not in DRIVE/.dynafs; repeat it for each disk.",
        ),
    ] = None,
) -> None:
    """Import MinIO's volume without serving it, also while MinIO runs. No file of MinIO is changed.

    Each run copies what has changed, and `dynafs minio server` copies the rest. Set MINIO_ROOT_USER and
    MINIO_ROOT_PASSWORD as for MinIO. A dry run reads no contents, and exits with 1 if the import would be refused.
    """
    with loading_modules():
        from dynafs.cli.minio.server.credentials import root_in  # noqa: PLC0415
        from dynafs.cli.minio.server.origins import carry_origins  # noqa: PLC0415
        from dynafs.cli.minio.server.translator import translate_import  # noqa: PLC0415
        from dynafs.from_minio.importing.report import REPORT_FILE, Report  # noqa: PLC0415
        from dynafs.from_minio.importing.state import ImportState, read_state  # noqa: PLC0415
        from dynafs.from_minio.importing.survey import Survey, open_volume  # noqa: PLC0415
        from dynafs.from_minio.importing.turns import take_turn_to_import  # noqa: PLC0415
        from dynafs.launch.imported import ONLY_VARIABLE, GivenDirectories, present_state  # noqa: PLC0415

    with _exiting_on_errors():
        found, volume = translate_import(drives, to or [], os.environ)
        if dry_run:
            report = Report(out.say)
            with _exiting_on_errors(EXIT_REFUSED):
                survey = Survey(open_volume(volume.drives), root_in(found), report)
                for _ in survey.findings():
                    pass
                for line in survey.accounts.lines():
                    report.say(line)
                size = survey.size_bytes, survey.version_count
                report.say(f"the volume has {survey.summary}; {volume.room(found).describe(*size)}")
                report.say("a dry run reads no contents, so the import may still find damaged objects")
                report.check("the report above")
                volume.room(found).check(*size)
            return
        if volume.is_new:
            volume.begin(found)
        if not take_turn_to_import(GivenDirectories(volume.stores).imported):
            out.say("another command holds the store, and catches up with MinIO by itself; this one copies nothing")
            return
        volume.name_drives()
        carry_origins(volume.stores, root_in(found))
        before = present_state(GivenDirectories(volume.stores)) or ImportState(phase="importing")
    if before.phase != "complete":
        found.variables[ONLY_VARIABLE] = "true"
        if code := serve_translated(context, found.variables, volume.stores):
            raise typer.Exit(code)
    with _exiting_on_errors():
        state = read_state(volume.stores) or before
    if state.phase != "complete" and state.passed_ms in (0, before.passed_ms):
        fail("the import is not complete; run this again to resume it", EXIT_USAGE)
    if state.phase == "complete" or state.is_ready:
        out.say(f"the import is complete, with {counted(state.skipped_count, 'item')} skipped")
    else:
        out.say("the import is prepared; MinIO still uses the volume")
    if not state.has_served:
        out.say("the next run, or the first start, copies what MinIO changes until then")
    out.say(f"its report is {volume.stores[0] / REPORT_FILE}")


@connected_without_json
def remove_volume(
    connection: Connection,
    context: typer.Context,
    yes: YesOption = False,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only verify; remove nothing.")] = False,
    keep_skipped: Annotated[
        bool, typer.Option("--keep-skipped", help="Keep what the store lacks, and remove the rest.")
    ] = False,
) -> None:
    """Verify the import once more, and then permanently remove MinIO's files. After that, there is no way back.

    Name the running store with --data. If MinIO's files have anything that the store lacks, it lists that, and exits
    with 1 unless you choose to keep it. Run it again to resume.
    """
    with loading_modules():
        from dynafs.cli.minio.server.removing import RemovalOptions, remove  # noqa: PLC0415

    if (data := data_directory(context, os.environ)) is None:
        fail("name the store, as in: dynafs minio remove --data /data", EXIT_USAGE)
    with _exiting_on_errors(EXIT_REFUSED):
        remove(connection, data, RemovalOptions(is_confirmed=yes, is_dry_run=dry_run, keeps_skipped=keep_skipped))
