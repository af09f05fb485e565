"""A running node asks the version that a restart would load whether it could take over.

That version may differ from the code in memory, so it answers from a subprocess, with the node's own arguments,
environment and user.
"""

import asyncio
import sys
from collections.abc import Collection
from contextlib import suppress
from pathlib import Path
from subprocess import DEVNULL, PIPE

import msgspec

from dynafs.admin.maintenance.restart_check import CHECK_TIMEOUT_S
from dynafs.api.operating.nodes import RestartCheck
from dynafs.config import Settings, split_address
from dynafs.core.wire.handshake import VERSIONS_APART_MAX, WIRE_VERSION
from dynafs.launch.interpreter import own_command, own_environment
from dynafs.launch.options import Launch
from dynafs.launch.start_check import StartCheck, listening_addresses

#: Prints a StartCheck for a rollback to 0.1.0, which has no `--check`. Arguments: settings file, "1" for --insecure.
_CHECK_OF_0_1_0 = """
import json, os, pathlib, sys
from dynafs import __version__, config
from dynafs.storage.directory import DIRECTORY_FORMAT
from dynafs.wire.handshake import WIRE_VERSION
assert __version__ == "0.1.0"
found = {"version": __version__, "wire_version": WIRE_VERSION, "warnings": ["0.1.0 cannot test its peer connections"]}
try:
    options = {"is_insecure": True} if sys.argv[2] else {}
    data = pathlib.Path(config.load_settings(pathlib.Path(sys.argv[1]), os.environ, **options).node.data_dir)
    found["data_dir"] = str(data.resolve())
    if json.loads((data / "dynafs.json").read_text())["format"] > DIRECTORY_FORMAT:
        found["problems"] = [f"{data} has a newer format than 0.1.0 reads"]
except Exception as error:
    found["problems"] = [str(error)]
print(json.dumps(found))
"""


class InstalledVersion:
    """The installation that a node started from, as it is now."""

    def __init__(self, launch: Launch, settings: Settings) -> None:
        """Note the running node's name, data directory and ports.

        settings: the settings that the node is running with.
        """
        self._launch = launch
        self._node = settings.node.name
        self._data_dir = str(Path(settings.node.data_dir).resolve())
        self._ports = {split_address(address)[1] for address in listening_addresses(settings)}
        self._one_at_a_time = asyncio.Lock()

    async def check(self, members: Collection[str]) -> RestartCheck:
        """Check whether the node could restart with the installed version.

        members: the members of the current ring.
        """
        try:
            async with asyncio.timeout(CHECK_TIMEOUT_S), self._one_at_a_time:
                found = await self._ask()
        except OSError as error:
            reason = f"no result after {CHECK_TIMEOUT_S:g} s" if isinstance(error, TimeoutError) else error
            return RestartCheck(self._node, problems=[f"the installed version does not run: {reason}"])
        problems = [*found.problems, *self._conflicts(found, members)]
        return RestartCheck(self._node, found.version, found.real_wire_version, problems, found.warnings)

    async def _ask(self) -> StartCheck:
        try:
            return await _result_of(*own_command(*sys.argv[1:], "--check", "--json"))
        except ChildProcessError as error:
            # 0.1.0 could not start with any other option either.
            has_new_options = self._launch.data is not None or self._launch.assignments
            if has_new_options or "--check" not in str(error):
                raise
        insecure = "1" if self._launch.is_insecure else ""
        return await _result_of(sys.executable, "-P", "-c", _CHECK_OF_0_1_0, str(self._launch.config), insecure)

    def _conflicts(self, found: StartCheck, members: Collection[str]) -> list[str]:
        """Return the problems that only show by comparison with the running node."""
        problems = [
            f"{node} does not answer at its address in the settings" for node in found.unreached if node in members
        ]
        taken = [address for address in found.addresses_in_use if split_address(address)[1] not in self._ports]
        problems += [f"{address} is in use by another process" for address in taken]
        if found.data_dir not in ("", self._data_dir):
            problems.append(f"node.data_dir is now {found.data_dir}, but the node's data is in {self._data_dir}")
        if abs(found.real_wire_version - WIRE_VERSION) > VERSIONS_APART_MAX:
            problems.append(
                f"the installed version has wire version {found.real_wire_version}, the running one {WIRE_VERSION}; "
                "they cannot work together"
            )
        return problems


async def _result_of(*command: str) -> StartCheck:
    """Return what a command prints. Raises ChildProcessError with its last error line, and OSError."""
    process = await asyncio.create_subprocess_exec(
        *command, stdin=DEVNULL, stdout=PIPE, stderr=PIPE, env=own_environment()
    )
    try:
        printed, errors = await process.communicate()
    finally:
        with suppress(ProcessLookupError):
            process.kill()
    try:
        return msgspec.json.decode(printed, type=StartCheck)
    except msgspec.DecodeError:
        last_line = errors.decode(errors="replace").strip().rpartition("\n")[2]
        raise ChildProcessError(last_line[:500] or f"exit code {process.returncode}") from None
