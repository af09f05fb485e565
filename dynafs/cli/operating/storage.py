"""`dynafs storage`: repair or export the data directories of stopped nodes."""

import os
from collections import Counter
from pathlib import Path
from secrets import token_hex
from typing import Annotated

import typer

from dynafs.cli.nodes.commands import ConfigOption, DataOption, SetOption, launch_of
from dynafs.cli.output import EXIT_REFUSED, EXIT_USAGE, confirm, fail, human_size
from dynafs.cli.terminal import err, out
from dynafs.config import Settings
from dynafs.config.imported_store import store_in
from dynafs.config.path_checks import exists
from dynafs.config.user_files import user_path
from dynafs.errors import DynafsError
from dynafs.launch.errors import message_with_advice

storage_app = typer.Typer(no_args_is_help=True, rich_markup_mode=None)


@storage_app.callback()
def storage() -> None:
    """Repair or export the data directories of stopped nodes."""


@storage_app.command("rebuild-index")
def rebuild(
    context: typer.Context,
    data: DataOption = None,
    config: ConfigOption = None,
    assignments: SetOption = None,
    from_scratch: Annotated[
        bool,
        typer.Option("--from-scratch", help="Move an unreadable index aside. Its records are lost on this node."),
    ] = False,
    yes: Annotated[
        bool, typer.Option("--yes", help="Do not ask before giving up the only replica of records.")
    ] = False,
) -> None:
    """Check the index, repair it if no record is lost by that, and index the segment files again."""
    # Only here, see `main`.
    from dynafs.cluster.membership.stored_ring import check_disks, is_single_copy  # noqa: PLC0415
    from dynafs.local.storage.index_home import open_directory  # noqa: PLC0415
    from dynafs.local.storage.offline_repair import rebuild_index, restore_index, set_index_aside  # noqa: PLC0415

    try:
        settings = _stopped_node(context, data, config, assignments)
        if not from_scratch:
            check_disks(settings)
        elif is_single_copy(settings):
            _confirm_loss(is_confirmed=yes)
        with open_directory(settings, token_hex(4)) as directory:
            if from_scratch and (aside := set_index_aside(directory)) is not None:
                out.say(f"moved the old index to {aside}")
            if restore_index(directory):
                out.say("restored index/CURRENT; the records are kept")
            count = rebuild_index(directory, settings.storage)
    except (DynafsError, OSError) as error:
        fail(message_with_advice(error), EXIT_USAGE)
    out.say(f"{count} chunks indexed")


@storage_app.command("restore-index")
def restore(
    context: typer.Context,
    data: DataOption = None,
    config: ConfigOption = None,
    assignments: SetOption = None,
    checkpoint: Annotated[
        str, typer.Option("--checkpoint", metavar="NAME", help="A folder in checkpoints/. Default: the newest.")
    ] = "",
    yes: Annotated[bool, typer.Option("--yes", help="Do not ask before undoing later changes.")] = False,
) -> None:
    """Replace a damaged index by its last checkpoint. Lists what is lost or comes back, and asks first."""
    from dynafs.cli.operating.index_restore import run_restore  # noqa: PLC0415

    try:
        run_restore(_stopped_node(context, data, config, assignments), checkpoint, is_confirmed=yes)
    except (DynafsError, OSError) as error:
        fail(message_with_advice(error), EXIT_USAGE)


@storage_app.command("move-index")
def move(
    context: typer.Context, data: DataOption = None, config: ConfigOption = None, assignments: SetOption = None
) -> None:
    """Move the index to storage.index_dir, or back into the data directory if that is not set."""
    from dynafs.local.storage.index_home import index_home_of, move_index  # noqa: PLC0415

    try:
        settings = _stopped_node(context, data, config, assignments)
        former = move_index(settings, token_hex(4))
        home = index_home_of(settings)
    except (DynafsError, OSError) as error:
        fail(message_with_advice(error), EXIT_USAGE)
    out.say(f"the index is already in {home}" if former is None else f"moved the index from {former} to {home}")


def _stopped_node(
    context: typer.Context, data: Path | None, config: Path | None, assignments: list[str] | None
) -> Settings:
    """Return the settings of a node that has data; exit if it has none. Raises StoreRefused, OSError."""
    from dynafs.local.storage.access import ownership_warning  # noqa: PLC0415
    from dynafs.local.storage.directory import IDENTITY_FILE  # noqa: PLC0415
    from dynafs.local.storage.index_home import check_directories  # noqa: PLC0415

    settings = launch_of(context, data and store_in(data), config, assignments, insecure=True).settings()
    path = Path(settings.node.data_dir)
    if exists(path):
        check_directories(settings)
    if not exists(path / IDENTITY_FILE):
        fail(f"{path} is not a data directory: check node.data_dir, and that its disk is mounted", EXIT_USAGE)
    if warning := ownership_warning(path):
        err.warn(warning)
    return settings


def _confirm_loss(*, is_confirmed: bool) -> None:
    err.warn(
        "this cluster keeps a single replica: every object, bucket and access key of this node is lost with its index. "
        "Try without --from-scratch and `dynafs storage restore-index` first, then save what is readable with "
        "`dynafs storage export`."
    )
    if not is_confirmed:
        confirm("Give up every object of this node?")


def _store_path(text: str) -> Path:
    return store_in(user_path(text))


@storage_app.command()
def export(
    directories: Annotated[
        list[Path],
        typer.Argument(
            metavar="DATA_DIR...", parser=_store_path, help="Data directories of stopped nodes of one cluster."
        ),
    ],
    to: Annotated[Path, typer.Option("--to", metavar="FOLDER", parser=user_path, help="A new or empty folder.")],
    copies: Annotated[
        int, typer.Option("--copies", metavar="N", min=1, help="cluster.n, for directories of dynafs 0.1.")
    ] = 1,
    versions: Annotated[
        bool, typer.Option("--versions", help="Also write noncurrent versions, to FOLDER/_versions/BUCKET/PATH/.")
    ] = False,
    master_key_files: Annotated[
        list[Path] | None,
        typer.Option(
            "--master-key-file",
            metavar="FILE",
            parser=user_path,
            help="Decrypts SSE-S3 objects; may be repeated. Default: DYNAFS_MASTER_KEY.",
        ),
    ] = None,
    customer_key_files: Annotated[
        list[Path] | None,
        typer.Option(
            "--customer-key-file", metavar="FILE", parser=user_path, help="Decrypts SSE-C objects; may be repeated."
        ),
    ] = None,
) -> None:
    """Write all objects of stopped nodes to FOLDER/BUCKET/PATH. The data directories are only read.

    Exit code 0: complete; 1: objects are or may be missing; 2: the export was refused or did not finish.
    """
    from dynafs.admin.export.keys import master_keys_in, read_key  # noqa: PLC0415
    from dynafs.admin.export.run import export_files  # noqa: PLC0415
    from dynafs.admin.export.target import REPORT_FILE  # noqa: PLC0415

    counts = Counter[str]()
    size_bytes = 0
    try:
        master_keys = [*map(read_key, master_key_files or ())] or [*master_keys_in(os.environ)]
        customer_keys = [*map(read_key, customer_key_files or ())]
        with err.waiting("opening the directories") as show_progress:
            for entry in export_files(
                directories, to, copies, all_versions=versions, master_keys=master_keys, customer_keys=customer_keys
            ):
                counts[entry.outcome] += 1
                size_bytes += entry.size_bytes
                show_progress(f"{human_size(size_bytes)} exported")
                if entry.reason:
                    subject = f"{entry.name} -> {entry.file}" if entry.file else entry.name
                    out.say(": ".join(filter(None, (entry.outcome, subject, entry.reason))))
    except BrokenPipeError:
        raise
    except (DynafsError, OSError) as error:
        fail(message_with_advice(error), EXIT_USAGE, [f"the export to {to} did not finish"] if counts else [])
    written = counts["exported"] + counts["renamed"]
    out.say(f"objects exported: {written:,} ({human_size(size_bytes)}), listed in {to / REPORT_FILE}")
    if counts["incomplete"]:
        fail("the export is incomplete", EXIT_REFUSED)
