"""`dynafs lock`: run a command while no other client holds the same lock."""

import asyncio
import os
import secrets
import signal
import socket
from typing import Annotated

import typer

from dynafs.cli.connection import Connection, connected_without_json
from dynafs.cli.ending import EXIT_SIGNAL
from dynafs.cli.files.new_bucket import noting_new_bucket
from dynafs.cli.output import complain, message_of, split_target
from dynafs.cli.targets import path_argument
from dynafs.client import DynafsClient
from dynafs.client.lock import Lock
from dynafs.errors import DynafsError


@connected_without_json
def lock(
    connection: Connection,
    name: Annotated[str, path_argument("The lock: an object that exists while it is held.")],
    command: Annotated[list[str], typer.Argument(metavar="-- COMMAND", help="The command and its arguments.")],
    wait: Annotated[bool, typer.Option("--wait", help="Wait while another client holds the lock.")] = False,
) -> None:
    """Run a command while no other client holds the same lock; exit with its exit code.

    The command gets SIGTERM if the lock is lost, because the cluster could not be reached for about ten seconds.
    """
    bucket, path = split_target(name)

    async def work(client: DynafsClient) -> int:
        held = Lock(client, bucket, path, f"{socket.gethostname()}:{os.getpid()}", secrets.token_hex(8))
        await held.take(is_patient=wait)
        try:
            return await _run(command, held, name)
        finally:
            try:
                await held.release()
            except DynafsError as error:
                complain(f"{name} stays locked for some seconds: {message_of(error)}")

    with noting_new_bucket(connection, name):
        raise typer.Exit(connection.talk(work, is_bulk=True))


async def _run(command: list[str], held: Lock, name: str) -> int:
    """Return the exit code of a command that runs while the lock is held."""
    process = await asyncio.create_subprocess_exec(*command)
    ended = asyncio.create_task(process.wait())
    lost = asyncio.create_task(held.keep())
    try:
        await asyncio.wait((ended, lost), return_when=asyncio.FIRST_COMPLETED)
        if not ended.done():
            complain(f"{name} is no longer locked; ending the command")
    finally:
        lost.cancel()
        if process.returncode is None:
            process.send_signal(signal.SIGTERM)
        code = await process.wait()
    return code if code >= 0 else EXIT_SIGNAL - code
