"""A process of `dynafs serve --data`, on ports that are reserved for it."""

import asyncio
from contextlib import asynccontextmanager
from pathlib import Path

from tests.support.commands import start_command
from tests.support.ports import free_port


def port_variables():
    """Return variables for reserved ports, and for a disk that may be nearly full."""
    return {
        "DYNAFS_HTTP_LISTEN": f"127.0.0.1:{free_port()}",
        "DYNAFS_S3_LISTEN": f"127.0.0.1:{free_port()}",
        "DYNAFS_NODE_LISTEN": f"127.0.0.1:{free_port(also=[100])}",
        **{f"DYNAFS_STORAGE_{mark}_MARK": "1" for mark in ("SOFT", "HARD", "RESERVE")},
    }


@asynccontextmanager
async def serving(log: Path, *arguments, event="node.login", forks_children=False, **variables):
    """Run the command until the block ends; enter the block when the node has logged an event."""
    with log.open("w") as file:
        process = await start_command(
            *arguments, stdout=file, stderr=file, variables=variables, forks_children=forks_children
        )
    try:
        while event not in log.read_text():
            assert process.returncode is None, log.read_text()
            await asyncio.sleep(0.02)
        yield process
    finally:
        if process.returncode is None:
            process.terminate()
        await process.wait()
