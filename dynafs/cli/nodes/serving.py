"""`dynafs serve`: one node in the foreground."""

import asyncio
import os
import signal
import sys
from pathlib import Path

import uvloop

from dynafs.cli.nodes.installed import InstalledVersion
from dynafs.cli.nodes.interpreter import own_command, own_environment
from dynafs.cli.output import EXIT_USAGE, fail, message_of
from dynafs.config import Settings, load_settings
from dynafs.errors import ConfigError, DynafsError
from dynafs.membership.gossip import route_logs
from dynafs.observe.events import configure_logs, get_logger
from dynafs.observe.lossy_stream import ignore_stderr_failures
from dynafs.runtime import named
from dynafs.runtime import serve as serve_node


def run_node(config: Path, *, is_insecure: bool) -> None:
    """Run a node until it stops; start it again if it asks for that. Exit with an error if it cannot run."""
    settings = _load_or_exit(config, is_insecure=is_insecure)
    try:
        settings = named(settings)
    except DynafsError as error:
        fail(error.message, EXIT_USAGE)
    # Other users of the machine must not read what a node writes.
    os.umask(0o077)
    ignore_stderr_failures()
    configure_logs(settings.log.level, settings.log.format, node=settings.node.name)
    route_logs()
    try:
        if uvloop.run(_serve(settings, InstalledVersion(config, settings, is_insecure=is_insecure))):
            # The process stays the same, so a supervisor does not notice. An updated package starts with its new code.
            os.execve(sys.executable, own_command(*sys.argv[1:]), own_environment())  # noqa: S606
    except DynafsError as error:
        get_logger().error("node.failed", code=error.code, error=error.message)
        fail(error.message, EXIT_USAGE)
    except OSError as error:
        get_logger().error("node.failed", code="os_error", error=str(error))
        fail(message_of(error), EXIT_USAGE)


def _load_or_exit(config: Path, *, is_insecure: bool = False) -> Settings:
    """Return the settings; print all problems and exit if there are any."""
    try:
        return load_settings(config, os.environ, is_insecure=is_insecure)
    except ConfigError as error:
        fail(f"invalid settings in {config}:", EXIT_USAGE, error.problems)


async def _serve(settings: Settings, installed: InstalledVersion) -> bool:
    """Run a node until it stops; return whether to start it again."""
    stopped = asyncio.Event()
    loop = asyncio.get_running_loop()
    for one in (signal.SIGINT, signal.SIGTERM):
        loop.add_signal_handler(one, stopped.set)
    return await serve_node(settings, stopped, installed.check)
