"""`dynafs machine`: maintain all nodes of a machine at once."""

from pathlib import Path
from typing import Annotated

import typer

from dynafs.api.operating.nodes import MachineAction
from dynafs.cli.arguments import node_callback
from dynafs.cli.connection import Connection, connected
from dynafs.cli.operating.maintenance import (
    ForceOption,
    ForRestartOption,
    TimeoutOption,
    restart_machine,
    wait_for_handoff,
)
from dynafs.cli.operating.preflight import preflight
from dynafs.cli.options import YesOption, directory_path, shared_options
from dynafs.cli.output import EXIT_USAGE, GaveUp, confirm, fail, message_of
from dynafs.cli.terminal import out
from dynafs.client import DynafsClient
from dynafs.config.imported_store import store_in
from dynafs.config.path_checks import is_dir
from dynafs.errors.names import name_list

machine_app = typer.Typer(no_args_is_help=True, rich_markup_mode=None, callback=shared_options)

MachineArgument = Annotated[
    str, typer.Argument(metavar="MACHINE", help="Its name in `dynafs ring status`.", callback=node_callback)
]


@machine_app.command()
@connected
def drain(
    connection: Connection,
    machine: MachineArgument,
    for_restart: ForRestartOption = False,
    timeout_s: TimeoutOption = 600.0,
) -> None:
    """Take all nodes of a machine out of service. Exit code 2 if the others cannot do without them."""

    async def work(client: DynafsClient) -> MachineAction:
        found = await client.act_on_machine(machine, "drain", for_restart=for_restart)
        if not for_restart:
            nodes = [one.node for one in (await client.ring_status()).nodes if one.machine == machine]
            await wait_for_handoff(client, machine, nodes, timeout_s)
        return found

    def render(_: MachineAction) -> None:
        out.say(f"{machine} is out of service: stop it now, or run `dynafs machine resume {machine}`")

    connection.report(work, render)


@machine_app.command()
@connected
def resume(connection: Connection, machine: MachineArgument) -> None:
    """Put a drained machine back into service. A restart does the same."""
    found = connection.talk(lambda client: client.act_on_machine(machine, "resume"))
    connection.show(found, lambda _: out.say(f"{machine} is in service"))


@machine_app.command()
@connected
def restart(
    connection: Connection,
    machine: MachineArgument,
    force: ForceOption = False,
    yes: YesOption = False,
    timeout_s: TimeoutOption = 600.0,
) -> None:
    """Check, drain and restart the running nodes of a machine, and wait until they are back."""

    async def check(client: DynafsClient) -> list[str]:
        status = await client.ring_status()
        running = [one for one in status.nodes if one.machine == machine and not one.problem]
        if not running:
            known = name_list(one.machine for one in status.machines) or "none"
            raise GaveUp(f"no node runs on a machine named {machine}; the ring has {known}")
        await preflight(client, running, is_forced=force)
        return [one.node for one in running]

    async def work(client: DynafsClient) -> MachineAction:
        await restart_machine(client, machine, timeout_s, is_forced=force, is_last=True)
        return MachineAction(machine, "restart", nodes)

    nodes = connection.talk(check)
    if not yes:
        confirm(f"Restart all nodes of {machine}?")
    connection.report(work, lambda _: out.say(f"{machine} is back"))


@machine_app.command("init-disk")
def init_disk(
    directory: Annotated[
        Path, typer.Argument(metavar="DIRECTORY", parser=directory_path, help="A --data of this machine.")
    ],
) -> None:
    """Confirm that an empty directory is a new disk, not a missing mount.

    The machine starts empty nodes there in place of the lost ones, which resync from the other replicas. It need not
    restart. With a single replica, this gives up the objects of the lost disk.
    """
    from dynafs.local.storage.directory import INIT_FILE  # noqa: PLC0415  # see `main`

    if not is_dir(directory):
        fail(f"{directory} is not a directory; create it, for the user that runs dynafs", EXIT_USAGE)
    try:
        (store_in(directory) / INIT_FILE).write_bytes(b"")
    except OSError as error:
        fail(message_of(error), EXIT_USAGE)
    out.say(f"the machine sets up the missing nodes in {directory} within seconds, or at its next start")
