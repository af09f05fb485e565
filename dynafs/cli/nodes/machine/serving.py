"""`dynafs serve`: a machine in the foreground."""

import os
from collections.abc import Sequence
from functools import partial
from pathlib import Path

from dynafs.cli.nodes.errors import message_with_advice
from dynafs.cli.nodes.imported import GivenDirectories, resuming_import
from dynafs.cli.nodes.launch import Launch
from dynafs.cli.nodes.login import greeting, login_command
from dynafs.cli.nodes.machine.copies import survival_of
from dynafs.cli.nodes.machine.directories import Directories, is_machine
from dynafs.cli.nodes.machine.disks import DiskCalls
from dynafs.cli.nodes.machine.supervisor import Supervisor
from dynafs.cli.nodes.memory import warn_of_memory_limit
from dynafs.cli.nodes.own_ports import taken_ports
from dynafs.cli.nodes.serving import run_launch, tell_terminal
from dynafs.cli.output import EXIT_USAGE, fail, human_size
from dynafs.config.endpoint import endpoint_of
from dynafs.errors import ConfigError, DynafsError
from dynafs.local.observe.events import configure_logs, get_logger
from dynafs.local.observe.lossy_stream import ignore_stderr_failures


def run_nodes(launch: Launch, given: GivenDirectories, nodes_per_disk: int) -> None:
    """Run a machine or a single node until it is stopped."""
    with resuming_import(given):
        if is_machine(given.stores, nodes_per_disk):
            run_machine(launch, given.stores, nodes_per_disk, given.calls)
        else:
            run_launch(launch)


def run_machine(launch: Launch, paths: Sequence[Path], nodes_per_disk: int, calls: DiskCalls | None = None) -> None:
    """Run the nodes until the machine is stopped. Exit with an error if its options or settings are wrong."""
    os.umask(0o077)
    try:
        directories = Directories(launch, paths, nodes_per_disk, calls)
        directories.check_unused()
        # Another cluster's nodes would share the ports without any error.
        if taken := taken_ports(directories.settings, with_shared=True):
            advice = "stop it, or move the default ports with --port-offset"
            fail(f"another process listens on {', '.join(taken)}", EXIT_USAGE, [advice])
        directories.establish()
    except ConfigError as error:
        fail("the machine cannot start:", EXIT_USAGE, error.problems)
    except (DynafsError, OSError) as error:
        fail(message_with_advice(error), EXIT_USAGE)
    ignore_stderr_failures()
    configure_logs(directories.settings.log.level, directories.settings.log.format, machine=directories.roster.machine)
    for warning in directories.warnings:
        get_logger().warning("node.option_ignored", reason=warning)
    warn_of_memory_limit(directories.settings, directories.node_count)
    Supervisor(directories, partial(_welcome, directories)).run()


def _welcome(directories: Directories, is_member: bool) -> None:
    endpoint = endpoint_of(directories.settings)
    data = Path(directories.settings.node.data_dir)
    rows = {}
    if directories.is_founder and (found := directories.protection()):
        ring, size_bytes = found
        rows = {"Keeps": survival_of(ring), "Holds": f"about {human_size(size_bytes)} of objects"}
        get_logger().info("machine.founded", keeps=rows["Keeps"], holds=rows["Holds"], n=ring.n, fits_bytes=size_bytes)
    get_logger().info(
        "machine.started", console=endpoint.public_url, s3=endpoint.public_s3_url, credentials=login_command(data)
    )
    tell_terminal(f"\n{greeting(endpoint, data, rows)}\n")
    if not is_member:
        stage = f"dynafs ring stage join {directories.roster.machine}"
        get_logger().info("machine.waiting", next=f"{stage}; dynafs ring commit")
        tell_terminal(f"The machine waits to be staged. On a member, run:\n\n  {stage}\n  dynafs ring commit\n")
