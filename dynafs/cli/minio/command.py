"""`dynafs key import-minio`."""

from pathlib import Path
from typing import Annotated

import msgspec
import typer

from dynafs.api.spec import SPEC_SIZE_BYTES_MAX, Spec
from dynafs.cli.connection import Connection, connected
from dynafs.cli.output import EXIT_REFUSED, EXIT_USAGE, fail, message_of
from dynafs.cli.terminal import out
from dynafs.config.user_files import user_path
from dynafs.core.access.missing_buckets import NO_BUCKET
from dynafs.from_minio.users.archive import ArchiveInvalid, read_archive
from dynafs.from_minio.users.keys import KeyImport
from dynafs.from_minio.users.roles import RoleImport


class Report(msgspec.Struct, frozen=True):
    """The ids of keys and roles, grouped by the outcome of their import.

    skipped: the ids that were not imported, each with the reason.
    notes: what needs the operator's attention, by subject.
    """

    is_dry_run: bool
    created: list[str]
    updated: list[str]
    unchanged: list[str]
    skipped: dict[str, str]
    notes: dict[str, list[str]]


@connected
def import_minio(
    connection: Connection,
    path: Annotated[
        Path, typer.Argument(metavar="ARCHIVE", parser=user_path, help="Written by `mc admin cluster iam export`.")
    ],
    root_user: Annotated[
        str, typer.Option("--root-user", metavar="NAME", help="MinIO's root user, to import its service accounts.")
    ] = "",
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only validate, and show the report.")] = False,
    with_roles: Annotated[
        bool, typer.Option("--roles", help="Also make each policy a role for users of OpenID Connect.")
    ] = False,
) -> None:
    """Import MinIO's users and service accounts, with their secrets and policies.

    Lists what has no equivalent, and exits with 1 if a key or role was skipped. Run it again to update them.
    """
    try:
        archive = read_archive(path)
    except ArchiveInvalid as error:
        fail(f"{path}: {error}", EXIT_USAGE)
    except OSError as error:
        fail(message_of(error), EXIT_USAGE)
    existing = {key.id: key.name for key in connection.talk(lambda client: client.keys())}
    wanted = KeyImport(archive, existing, root_user)
    spec = Spec(access_keys=wanted.keys)
    if with_roles:
        roles = RoleImport(archive, existing)
        spec = Spec(access_keys=wanted.keys, roles=roles.roles)
        wanted.skipped |= roles.skipped
        for subject, notes in roles.notes.items():
            wanted.notes.setdefault(subject, set()).update(notes)
    else:
        wanted.note_policies_for_roles()
    if len(msgspec.json.encode(spec)) > SPEC_SIZE_BYTES_MAX:
        fail(f"{path}: the keys and their policies exceed {SPEC_SIZE_BYTES_MAX >> 20} MiB together", EXIT_USAGE)
    outcome = connection.talk(lambda client: client.apply_spec(spec, dry_run=dry_run))
    for warning in outcome.warnings:
        if warning.message.startswith(NO_BUCKET):
            continue  # a move copies the buckets after the keys
        subject = f"{'role' if warning.at[0] == 'roles' else 'key'} {warning.at[1]}"
        wanted.notes.setdefault(subject, set()).add(warning.message)
    changed = {str(one.at[1]) for one in outcome.changes}
    report = Report(
        is_dry_run=dry_run,
        created=sorted(changed - existing.keys()),
        updated=sorted(changed & existing.keys()),
        unchanged=sorted({*wanted.keys, *(spec.roles or ())} - changed),
        skipped=wanted.skipped,
        notes={subject: sorted(notes) for subject, notes in sorted(wanted.notes.items())},
    )
    connection.show(report, _print_report)
    if report.skipped:
        raise typer.Exit(EXIT_REFUSED)


def _print_report(report: Report) -> None:
    for sign, ids in (("+", report.created), ("~", report.updated)):
        for key_id in ids:
            out.say(f"{sign} {key_id}")
    for subject, notes in report.notes.items():
        for note in notes:
            out.warn(f"{subject}: {note}", word="note")
    for key_id, reason in report.skipped.items():
        out.warn(f"{key_id}: {reason}", word="skipped", style="red")
    out.say(
        f"{len(report.created)} created, {len(report.updated)} updated, {len(report.unchanged)} unchanged, "
        f"{len(report.skipped)} skipped" + ("; dry run: nothing was changed" if report.is_dry_run else "")
    )
