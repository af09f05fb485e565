"""The `dynafs` command with all its subcommands.

Commands that need the code of a node import it when they run: it takes longer to load than most requests take.
"""

import asyncio
from pathlib import Path
from typing import Annotated

import typer

from dynafs import __version__
from dynafs.cli.attach import add_attach_command
from dynafs.cli.ending import run_command
from dynafs.cli.files.copying import add_copy_commands
from dynafs.cli.files.folders import add_folder_commands
from dynafs.cli.files.listing import add_file_commands
from dynafs.cli.files.removal import rm
from dynafs.cli.files.sync import add_sync_command
from dynafs.cli.files.transfer import add_transfer_commands
from dynafs.cli.history.locks import legal_hold, retention
from dynafs.cli.history.restore import restore
from dynafs.cli.history.versioning import object_lock, versioning
from dynafs.cli.lock import add_lock_command
from dynafs.cli.minio.command import import_minio
from dynafs.cli.mirror.command import mirror
from dynafs.cli.nodes.commands import config_app, credentials, serve
from dynafs.cli.operating.buckets import add_bucket_commands
from dynafs.cli.operating.census import add_census_command
from dynafs.cli.operating.explain import add_explain_command
from dynafs.cli.operating.jobs import add_job_commands
from dynafs.cli.operating.join_token import join_token
from dynafs.cli.operating.keys import add_share_command, key_app
from dynafs.cli.operating.lifecycle import add_lifecycle_command
from dynafs.cli.operating.maintenance import cluster_app, node_app
from dynafs.cli.operating.ring import ring_app
from dynafs.cli.operating.storage import storage_app
from dynafs.cli.options import DEFAULT_URL, CaOption, JsonOption, TokenOption, UrlOption, directory_path, shared_options
from dynafs.cli.output import EXIT_USAGE, fail, message_of
from dynafs.cli.policies.check import check
from dynafs.cli.policies.commands import bucket_policy_app, key_policy_app
from dynafs.cli.policies.public import public_app
from dynafs.cli.spec.commands import add_spec_commands
from dynafs.config.user_files import user_path
from dynafs.errors import DynafsError

app = typer.Typer(
    name="dynafs", no_args_is_help=True, pretty_exceptions_enable=False, rich_markup_mode=None,
    help="A replicated file store. Exit codes: 0 done, 1 not found or refused, 2 wrong usage, unreachable or unsafe.",
)  # fmt: skip


def _print_version(wanted: bool) -> None:
    if wanted:
        typer.echo(f"dynafs {__version__}")
        raise typer.Exit


@app.callback()
def root(
    context: typer.Context,
    _version: Annotated[
        bool, typer.Option("--version", callback=_print_version, is_eager=True, help="Print the version.")
    ] = False,
    url: UrlOption = DEFAULT_URL,
    token: TokenOption = "",
    ca: CaOption = "",
    as_json: JsonOption = False,
    data: Annotated[
        Path | None,
        typer.Option(
            "--data", metavar="DIRECTORY", parser=directory_path,
            help="Take URL, token and CA from the data directory of a node on this machine. Or DYNAFS_DATA.",
        ),
    ] = None,
) -> None:  # fmt: skip
    """Accept the shared options before any command."""
    if data is not None and context.invoked_subcommand == "dev":
        fail("put --data after dev", EXIT_USAGE)
    shared_options(context, url, token, ca, as_json)


@app.command()
def dev(
    nodes: Annotated[int, typer.Option("--nodes", metavar="COUNT", min=1, max=64, help="Number of nodes.")] = 3,
    port: Annotated[
        int,
        typer.Option(
            "--port",
            metavar="PORT",
            min=1024,
            max=65000,
            help="HTTP port of the first node; the others use the next ones.",
        ),
    ] = 8080,
    data: Annotated[
        Path,
        typer.Option("--data", metavar="DIRECTORY", parser=user_path, help="Directory for settings, data and logs."),
    ] = Path(".dynafs"),
    shared_port: Annotated[
        int,
        typer.Option(
            "--shared-port", metavar="PORT", min=0, max=65535, help="One more HTTP port, shared by all nodes; 0: none."
        ),
    ] = 0,
    tls: Annotated[bool, typer.Option("--tls", help="Serve HTTPS, with a certificate made for this machine.")] = False,
    add: Annotated[bool, typer.Option("--add", help="Add a node to the running cluster in --data.")] = False,
) -> None:
    """Run a local cluster for development, until Ctrl-C."""
    from dynafs.cli.nodes import dev as dev_cluster  # noqa: PLC0415

    cluster = dev_cluster.run_newcomer(data) if add else dev_cluster.run(nodes, port, data, shared_port, has_tls=tls)
    try:
        code = asyncio.run(cluster)
    except DynafsError as error:
        fail(error.message, EXIT_USAGE)
    except OSError as error:
        fail(message_of(error), EXIT_USAGE)
    raise typer.Exit(code)


app.command()(serve)
app.command()(credentials)
# After `dev` and `serve`, so that `--help` lists these first.
app.command()(join_token)
add_transfer_commands(app)
add_sync_command(app)
app.command()(mirror)
add_file_commands(app)
app.command()(rm)
add_folder_commands(app)
add_copy_commands(app)
add_bucket_commands(app)
add_lifecycle_command(app)
for _command in (versioning, restore, object_lock, retention, legal_hold):
    app.command()(_command)
add_spec_commands(app)
add_lock_command(app)
add_share_command(app)
add_census_command(app)
add_explain_command(app)
add_job_commands(app)
add_attach_command(app)
app.add_typer(config_app, name="config", help="Check the settings of a node.")
app.add_typer(ring_app, name="ring", help="Show and change which nodes own which data.")
key_app.command("import-minio")(import_minio)
app.add_typer(key_app, name="key", help="Make and change access keys.")
key_app.command()(check)
key_app.add_typer(key_policy_app, name="policy", help="Show and change the policy of a key.")
app.add_typer(bucket_policy_app, name="policy", help="Show and change the access policy of a bucket.")
app.add_typer(public_app, name="public", help="List and close what requests without a key may do.")
app.add_typer(node_app, name="node", help="Take a node out of service, and back.")
app.add_typer(cluster_app, name="cluster", help="Maintain all nodes.")
app.add_typer(storage_app, name="storage", help="Repair or export the data directories of stopped nodes.")


def run() -> None:
    """Entry point of the `dynafs` script."""
    run_command(lambda: app(standalone_mode=False))
