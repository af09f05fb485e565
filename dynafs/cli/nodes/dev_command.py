"""The options of `dynafs dev`."""

import asyncio
from pathlib import Path
from typing import Annotated

import typer

from dynafs.cli.output import EXIT_USAGE, fail, message_of
from dynafs.config.user_files import user_path
from dynafs.errors import DynafsError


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
