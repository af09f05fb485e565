"""The command in a process of its own."""

import asyncio

from tests.support.commands import PIPE, start_command
from tests.support.waiting import WAIT_S_MAX


async def dynafs(
    *arguments: object, url: str = "", data: bytes | None = None, timeout_s: float = WAIT_S_MAX
) -> tuple[int, str, str]:
    """Run the command; return exit code, standard output, standard error."""
    variables = {"DYNAFS_URL": url, "COLUMNS": "200"}
    process = await start_command(*arguments, stdin=PIPE, stdout=PIPE, stderr=PIPE, variables=variables)
    try:
        out, err = await asyncio.wait_for(process.communicate(data), timeout_s)
    except TimeoutError:
        process.kill()
        raise
    return process.returncode, out.decode(errors="replace"), err.decode(errors="replace")
