"""Commands and logs as they appear on a terminal."""

import asyncio
import logging
import os
import pty
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import structlog

from dynafs.local.observe.events import configure_logs
from tests.support.commands import FORK_SERVER, start_command


async def on_terminal(*arguments: object, url: str, script: str = "") -> str:
    """Run the command, or a Python script, on a new terminal; return its output."""
    parent, child = pty.openpty()
    variables = {"DYNAFS_URL": url, "TERM": "xterm"}
    with open(child, "r+b", 0) as terminal:
        streams = dict.fromkeys(("stdin", "stdout", "stderr"), terminal)
        if script:
            environment = os.environ | variables
            process = await asyncio.create_subprocess_exec(sys.executable, "-c", script, env=environment, **streams)
        else:
            process = await start_command(*arguments, variables=variables, **streams)
    output = await asyncio.to_thread(read_all, parent)
    await process.wait()
    os.close(parent)
    return output.decode()


def read_all(descriptor: int) -> bytes:
    data = bytearray()
    while True:
        try:
            piece = os.read(descriptor, 65536)
        except OSError:  # all processes have closed the terminal
            return bytes(data)
        data += piece


@contextmanager
def logging_like_a_node(style: str) -> Iterator[None]:
    """Undo all of it afterwards: otherwise, warnings of libraries would be among the log events of later tests."""
    before, handlers = structlog.get_config(), logging.getLogger().handlers
    try:
        configure_logs("info", style)
        yield
    finally:
        structlog.configure(**before)
        structlog.contextvars.clear_contextvars()
        logging.getLogger().handlers = handlers
        logging.captureWarnings(capture=False)


async def typed(client, line, answer=""):
    """Run a line in a shell with a terminal for each stream; return exit code, standard output and error."""
    parents, children = zip(*(pty.openpty() for _ in range(3)), strict=True)
    os.write(parents[0], f"{answer}\n".encode())
    function, descriptor = FORK_SERVER.shell_function()
    path = f"{Path(sys.executable).parent}:{os.defpath}"
    process = await asyncio.create_subprocess_exec(
        "bash",
        "-c",
        function + line,
        pass_fds=[descriptor],
        env={**os.environ, "DYNAFS_URL": client.url, "PATH": path, "TERM": "dumb"},
        stdin=children[0],
        stdout=children[1],
        stderr=children[2],
    )
    for child in children:
        os.close(child)
    try:
        outputs = await asyncio.gather(*(asyncio.to_thread(read_all, parent) for parent in parents[1:]))
        return await process.wait(), *(output.decode().replace("\r", "") for output in outputs)
    finally:
        for parent in parents:
            os.close(parent)
