"""The command in this process, which is quicker than a process of its own.

Only for commands that print text: file contents go to and come from the real standard streams."""

import asyncio

import structlog

from dynafs.cli.main import app
from tests.support.cli_runner import CliRunner


async def dynafs(*arguments: object, url: str = "", data: bytes | None = None) -> tuple[int, str, str]:
    """Run the command; return exit code, standard output, standard error."""
    environment = {"DYNAFS_URL": url, "COLUMNS": "200"}
    # Not in this thread: the command has an event loop of its own, while the nodes run in this one.
    with structlog.testing.capture_logs():  # which the nodes would write to standard output, too
        found = await asyncio.to_thread(CliRunner().invoke, app, list(map(str, arguments)), data, env=environment)
    if found.exception is not None and not isinstance(found.exception, SystemExit):
        raise found.exception
    return found.exit_code, found.stdout_bytes.decode(errors="replace"), found.stderr_bytes.decode(errors="replace")
