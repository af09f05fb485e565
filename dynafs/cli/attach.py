"""`dynafs attach`: a Python prompt inside a running node on this machine."""

import os
import sys
from pathlib import Path
from typing import Annotated

import typer

from dynafs.cli.options import data_directory
from dynafs.cli.output import EXIT_REFUSED, EXIT_USAGE, fail
from dynafs.cli.terminal import print_text, shown
from dynafs.config.user_files import expand_home, user_path
from dynafs.errors import NotFound, ServerUnreachable

GREETING = """Python inside {node}; `await` works. Names: node, settings, services, store, peers, ring, jobs, ask.
Long computations here stop the node from serving. Press Ctrl-D to leave.
"""


def attach(
    context: typer.Context,
    node: Annotated[
        str, typer.Argument(metavar="[NODE]", help="Name of a node of `dynafs dev`, or the data directory of any node.")
    ] = "",
    data: Annotated[
        Path,
        typer.Option(
            "--data", metavar="DIRECTORY", parser=user_path, help="The --data of `dynafs dev` or `dynafs serve`."
        ),
    ] = Path(".dynafs"),
) -> None:
    """Open a Python prompt inside a running node.

    The node must run on this machine. Try `ring.loads`, or `await ask("n2", ReadRing())`.
    """
    from dynafs.attach import Console, socket_path  # noqa: PLC0415  # see `main`

    if not node:
        if (directory := data_directory(context, os.environ)) is None:
            fail("name a NODE or its data directory", EXIT_USAGE)
        node = str(directory.absolute())
    is_terminal = sys.stdin.isatty()
    if is_terminal:
        # Gives `input` a history. It changes terminal settings, so it is imported only here.
        import readline  # noqa: F401, PLC0415

        print_text(GREETING.format(node=shown(node)))

    def ask(prompt: str) -> str:
        return input(prompt if is_terminal else "")

    try:
        Console(socket_path(expand_home(node), data), ask, print_text).run()
    except NotFound as error:
        fail(error.message, EXIT_USAGE)
    except ServerUnreachable as error:
        fail(error.message, EXIT_REFUSED)
