"""The support code that tests and tools share: ports and a proxy."""

import asyncio
import re
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import pytest

import tests.conftest
from tests.support.ports import PortAllocator, free_port
from tests.support.proxy import Proxy

ROOT = Path(__file__).parents[3]
OTHER_PROCESS = """
import sys
from pathlib import Path
from tests.support.ports import PortAllocator
allocator = PortAllocator(Path(sys.argv[1]), range(int(sys.argv[2]), int(sys.argv[3])))
print(*[allocator.take() for _ in range(10)], flush=True)
sys.stdin.read()
"""


def test_threads_get_different_ports() -> None:
    with ThreadPoolExecutor(8) as threads:
        ports = list(threads.map(free_port, [1] * 100))
    assert len(set(ports)) == len(ports)


def test_every_import_of_free_port_is_the_same_allocator() -> None:
    assert tests.conftest.free_port is free_port


def test_no_port_is_handed_out_twice_between_two_processes(tmp_path: Path) -> None:
    """Each process takes half of a range that has exactly enough ports for both.

    When one ends, its ports are free again.
    """
    first = free_port(20)
    command = [sys.executable, "-c", OTHER_PROCESS, str(tmp_path / "claims"), str(first), str(first + 20)]
    other = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, cwd=ROOT)
    theirs = {int(port) for port in other.stdout.readline().split()}
    allocator = PortAllocator(tmp_path / "claims", range(first, first + 20))
    ours = {allocator.take() for _ in range(10)}
    assert ours | theirs == set(range(first, first + 20))
    with pytest.raises(AssertionError, match="no 1 free ports"):
        allocator.take()
    other.communicate()
    assert {allocator.take() for _ in range(10)} == theirs


def test_single_ports_leave_room_for_neighbouring_ones(tmp_path: Path) -> None:
    """A full run takes more than half of all ports, and its last tests still need blocks."""
    first = free_port(200)
    allocator = PortAllocator(tmp_path / "claims", range(first, first + 200))
    singles = {allocator.take() for _ in range(120)}
    block = allocator.take(30)
    assert singles.isdisjoint(range(block, block + 30))


def test_ports_far_above_are_claimed_with_the_first() -> None:
    """Neighbouring ports and offsets belong to the process that took the first port."""
    first = free_port(2, [500])
    taken = {first, first + 1, first + 500}
    assert not taken & {free_port() for _ in range(300)}


@pytest.mark.everyday
def test_private_attributes_are_used_by_support_and_mutants_only() -> None:
    """Tests use what users and other modules can use; a fixture offers the rest."""
    foreign = re.compile(r"(?<=[\w)\]])(?<!\bself)(?<!\bcls)(?<!\bsys)\._(?!replace|asdict|\W)[a-z]")
    modules = [path for path in (ROOT / "tests").rglob("*.py") if not {"support", "mutants"}.intersection(path.parts)]
    assert [path.name for path in modules if foreign.search(path.read_text())] == []


@pytest.mark.everyday
def test_only_store_rows_reaches_behind_a_store() -> None:
    modules = [path for folder in ("tests", "tools") for path in (ROOT / folder).rglob("*.py")]
    reaching = [path.name for path in modules if re.search(r"\bstore\._\w", path.read_text())]
    assert reaching == ["store_rows.py"]


@pytest.mark.everyday
def test_nothing_is_imported_from_a_test_module_or_a_conftest() -> None:
    """What several modules need belongs in tests/support."""
    imports = re.compile(r"^ *((?:from|import) (?:tests\b|\.)[^(#\n]*(?:\([^)]*)?)", re.MULTILINE)
    modules = [path for folder in ("tests", "tools") for path in (ROOT / folder).rglob("*.py")]
    statements = [(path.name, one) for path in modules for one in imports.findall(path.read_text())]
    assert [(name, one) for name, one in statements if re.search(r"(?s)\btest_|^from .*\bconftest\b", one)] == []


async def test_proxy_delays_and_damages_what_passes() -> None:
    async def echo(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while data := await reader.read(100):
            writer.write(data)
        writer.close()

    server = await asyncio.start_server(echo, "127.0.0.1", 0)
    proxy = Proxy(server.sockets[0].getsockname()[1])
    host, _, port = (await proxy.start()).partition(":")
    reader, writer = await asyncio.open_connection(host, int(port))
    writer.write(b"before")
    assert await reader.readexactly(6) == b"before"
    proxy.damage, proxy.delay_s = bytes.upper, 0.1
    started_s = asyncio.get_running_loop().time()
    writer.write(b"after")
    assert await reader.readexactly(5) == b"AFTER"
    assert asyncio.get_running_loop().time() - started_s >= 0.2
    writer.write_eof()
    assert await reader.read() == b""
    writer.close()
    await proxy.close()
    server.close()


@pytest.mark.everyday
@pytest.mark.parametrize("turns", range(12))
async def test_closed_proxy_has_ended_a_connection_that_it_was_still_setting_up(turns) -> None:
    with socket.create_server(("127.0.0.1", 0)) as target:
        proxy = Proxy(target.getsockname()[1])
        host, _, port = (await proxy.start()).partition(":")
        with socket.create_connection((host, int(port)), timeout=5) as caller:
            for _ in range(turns):
                await asyncio.sleep(0)
            await proxy.close()
            # This blocks the loop, as its end would.
            with suppress(ConnectionResetError):
                assert caller.recv(1) == b""
