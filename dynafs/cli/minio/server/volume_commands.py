"""`dynafs minio import` and `dynafs minio remove`. They import a node's code late; see `main`."""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from dynafs.cli.connection import Connection, connected_without_json
from dynafs.cli.minio.server.serving import serve_translated
from dynafs.cli.options import YesOption, data_directory, directory_path
from dynafs.cli.output import EXIT_REFUSED, EXIT_USAGE, confirm, fail, message_of
from dynafs.cli.terminal import out
from dynafs.errors import ConfigError, DynafsError
from dynafs.errors.counts import counted
from dynafs.system import loading_modules

if TYPE_CHECKING:
    from dynafs.cli.minio.importing.removal import Verification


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
    """Import the volume of a stopped MinIO, without serving it. No file of MinIO is changed.

    `dynafs minio server` does this by itself. Set MINIO_ROOT_USER and MINIO_ROOT_PASSWORD as for MinIO. Run it again
    to resume. A dry run reads no contents, and exits with 1 if the import would be refused.
    """
    with loading_modules():
        from dynafs.cli.minio.importing.report import REPORT_FILE, Report  # noqa: PLC0415
        from dynafs.cli.minio.importing.state import read_state  # noqa: PLC0415
        from dynafs.cli.minio.importing.survey import Survey  # noqa: PLC0415
        from dynafs.cli.minio.server.credentials import root_in  # noqa: PLC0415
        from dynafs.cli.minio.server.origins import carry_origins  # noqa: PLC0415
        from dynafs.cli.minio.server.translator import translate_import  # noqa: PLC0415
        from dynafs.cli.nodes.imported import ONLY_VARIABLE, GivenDirectories, present_state  # noqa: PLC0415

    with _exiting_on_errors():
        found, volume = translate_import(drives, to or [], os.environ)
        if dry_run:
            report = Report(out.say)
            survey = Survey(volume.drives, root_in(found), report)
            for _ in survey.objects():
                pass
            report.say(f"the volume has {survey.summary}; {volume.room(found).describe(survey)}")
            with _exiting_on_errors(EXIT_REFUSED):
                report.check("the report above")
                volume.room(found).check(survey)
            return
        if volume.is_new:
            volume.begin(found)
        carry_origins(volume.stores, root_in(found))
        state = present_state(GivenDirectories(volume.stores)) or read_state(volume.stores)
    if state is None or state.phase != "complete":
        found.variables[ONLY_VARIABLE] = "true"
        if code := serve_translated(context, found.variables, volume.stores):
            raise typer.Exit(code)
    with _exiting_on_errors():
        if (state := read_state(volume.stores)) is None or state.phase != "complete":
            fail("the import is not complete; run this again to resume it", EXIT_USAGE)
    out.say(f"the import is complete, with {counted(state.skipped_count, 'item')} skipped")
    out.say(f"its report is {volume.stores[0] / REPORT_FILE}")


@connected_without_json
def remove_volume(connection: Connection, context: typer.Context, yes: YesOption = False) -> None:
    """Verify the import once more, and then permanently remove MinIO's files. After that, there is no way back.

    Name the running store with --data. It refuses while anything was skipped.
    """
    with loading_modules():
        from dynafs.cli.minio.importing.removal import Verification, begin_removal, remove_files  # noqa: PLC0415
        from dynafs.cli.minio.importing.state import read_state, traces_in  # noqa: PLC0415
        from dynafs.cli.minio.server.credentials import root_in  # noqa: PLC0415
        from dynafs.cli.minio.server.old_volume import located  # noqa: PLC0415
        from dynafs.cli.minio.server.translator import translate_root  # noqa: PLC0415

    if (data := data_directory(context, os.environ)) is None:
        fail("name the store, as in: dynafs minio remove --data /data", EXIT_USAGE)
    with _exiting_on_errors(EXIT_REFUSED):
        if (state := read_state([data])) is None:
            fail(f"{data} was not imported from MinIO", EXIT_USAGE)
        stores, state = located(data, state)
        verification = None
        if traces := traces_in(state.paths):
            verification = Verification(state, root_in(translate_root(os.environ)))
            connection.talk(verification.run)
            _show(verification)
        elif not state.removing:
            out.say(f"{' '.join(state.drives)} has no volume of MinIO")
            return
        if not yes:
            confirm(f"Permanently remove MinIO's files from {' '.join(state.drives)}?")
        if traces_in(state.paths) != traces:
            fail("MinIO is using the volume; stop it first", EXIT_REFUSED)
        if verification is not None:
            state = begin_removal(stores, state, verification.survey)
        remove_files(stores, state)
    out.say("MinIO's files are removed")


def _show(verification: "Verification") -> None:
    out.say(f"{counted(verification.equal_count, 'version')} verified")
    if verification.absent_count:
        absent = counted(verification.absent_count, "item")
        out.warn(f"the store no longer has {absent}; clients may have deleted or replaced them:", word="note")
        for subject in verification.absent:
            out.say(f"  {subject}")
