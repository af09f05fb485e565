"""`dynafs dev`: its own nodes on its own ports, files for its user only, and no code of the working directory."""

import asyncio
import os
import signal
import socket
import stat
import sys
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import suppress
from pathlib import Path

import aiohttp
import pytest
from aiohttp import web

import dynafs
from dynafs.cli.nodes.dev import _opened_by, _wait_ready
from dynafs.launch.dev_settings import PEER_PORT_OFFSET, SITE_PORT_OFFSET, prepare
from dynafs.launch.interpreter import own_command, own_environment
from dynafs.local.storage.directory import DataDirectory
from tests.support.cli.dev_ports import dev_port

START_S = 60


async def start_dev(*arguments: object, cwd: Path) -> asyncio.subprocess.Process:
    return await asyncio.create_subprocess_exec(
        sys.executable,
        "-P",
        "-m",
        "dynafs",
        "dev",
        *map(str, arguments),
        cwd=cwd,
        start_new_session=True,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.PIPE,
    )


@pytest.fixture
async def foreign_server() -> AsyncIterator[Callable[[int], Awaitable[None]]]:
    """Return a function that starts servers which respond as if they were ready nodes."""

    async def answer(_: web.BaseRequest) -> web.StreamResponse:
        return web.json_response({"status": "ready", "cluster": "dev", "seen_by": "n1"})

    servers: list[asyncio.Server] = []

    async def start(port: int) -> None:
        loop = asyncio.get_running_loop()
        servers.append(await loop.create_server(web.Server(answer), "127.0.0.1", port))

    yield start
    for server in servers:
        server.close()


@pytest.mark.parametrize("offset", [1, PEER_PORT_OFFSET + 2])
async def test_port_in_use_is_named_before_anything_starts(tmp_path: Path, foreign_server, offset: int) -> None:
    """Another process on a node's port, for clients or for peers, would respond in its place."""
    port = dev_port(2)
    await foreign_server(port + offset)
    process = await start_dev("--nodes", 2, "--port", port, "--data", "d", cwd=tmp_path)
    _, err = await asyncio.wait_for(process.communicate(), START_S)
    assert process.returncode == 2
    assert f"another process uses 127.0.0.1 port {port + offset}" in err.decode()
    assert not (tmp_path / "d").exists(), "a cluster that never started leaves no data directory"


async def test_cluster_that_runs_keeps_its_settings(tmp_path: Path, foreign_server) -> None:
    """A second `dynafs dev` on its data changes no file, whatever its ports are, because nodes read them when they
    restart. Neither does a new node whose port is taken."""
    port, data = dev_port(2), tmp_path / "d"
    prepare(2, port, data)
    await foreign_server(port + 2)
    before = {path: path.read_bytes() for path in data.iterdir()}
    running = DataDirectory(data / "n2", "dev", "n2", "0000")
    try:
        for arguments, problem in (
            (["--nodes", 2, "--port", dev_port(2)], "n2 of d is already running"),
            (["--add"], f"another process uses 127.0.0.1 port {port + 2}"),
        ):
            process = await start_dev("--data", "d", *arguments, cwd=tmp_path)
            _, err = await asyncio.wait_for(process.communicate(), START_S)
            assert (process.returncode, problem in " ".join(err.decode().split())) == (2, True), err
            assert {path: path.read_bytes() for path in data.iterdir() if path.is_file()} == before
    finally:
        running.close()


async def test_cluster_with_a_token_has_its_s3_key_and_curl_examples(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setenv("DYNAFS_HTTP_TOKEN", "a-token-for-the-login-page")
    process = await start_dev("--nodes", 1, "--port", dev_port(1), cwd=tmp_path)
    try:
        text = (await asyncio.wait_for(process.stdout.readuntil(b"AWS_ACCESS_KEY_ID=dev"), START_S)).decode()
        assert "dynafs serve --config " in text
        assert "/.dynafs/n1.toml" in text
        examples = [line for line in text.splitlines() if line.startswith("  curl ")]
        shell = await asyncio.create_subprocess_shell("\n".join(examples), stdout=asyncio.subprocess.PIPE)
        assert (await shell.communicate())[0].endswith(b"\nhello")
    finally:
        process.terminate()
        await process.communicate()
    monkeypatch.delenv("DYNAFS_HTTP_TOKEN")
    process = await start_dev("--nodes", 1, "--port", dev_port(1), cwd=tmp_path)
    try:
        await asyncio.wait_for(process.stdout.readuntil(b"(no login)"), START_S)
    finally:
        process.terminate()
        await process.communicate()


async def test_ports_that_cannot_be_are_refused(tmp_path: Path) -> None:
    for arguments, problem in (
        (["--port", 65_000, "--nodes", 64], "needs ports up to 65564"),
        (["--port", 12_000, "--shared-port", 12_001], "is already the port of a node"),
    ):
        process = await start_dev("--data", "d", *arguments, cwd=tmp_path)
        _, err = await asyncio.wait_for(process.communicate(), START_S)
        assert (process.returncode, problem in " ".join(err.decode().split())) == (2, True), err


async def test_node_that_ends_early_ends_the_command_with_its_code(tmp_path: Path) -> None:
    """Here because of another cluster's data in its directory; the others do not wait for it."""
    DataDirectory(tmp_path / "d/n2", "another", "n2", "0000").close()
    process = await start_dev("--nodes", 2, "--port", dev_port(2), "--data", "d", cwd=tmp_path)
    out, err = await asyncio.wait_for(process.communicate(), START_S)
    assert process.returncode == 2
    assert b"cluster ready" not in out
    assert b"n2 ended with exit code 2" in err
    assert b"belongs to node n2 of cluster another" in err


async def test_many_nodes_get_longer_to_start(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr("dynafs.cli.nodes.dev.READY_TIMEOUT_S", 0.0)
    process = await asyncio.create_subprocess_exec("sh", "-c", "sleep 0.5; exit 3")
    code = await _wait_ready(dev_port(8), tmp_path, dict.fromkeys(range(1, 9), process))
    await process.wait()
    assert code == 3, "1 means that it gave up before the nodes ended"


async def test_response_of_another_process_does_not_count_as_ready(tmp_path: Path, foreign_server) -> None:
    """Another process takes the port after the check and responds, while the node starts and then ends."""
    port = dev_port(1)
    await foreign_server(port)
    (tmp_path / "n1").mkdir()
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-c", "import sys; sys.stdin.read(); sys.exit(3)", stdin=asyncio.subprocess.PIPE
    )
    waiting = asyncio.create_task(_wait_ready(port, tmp_path, {1: process}))
    # It accepts nothing: a server would be closed while it still sets up the last probe's connection, and leak that.
    with socket.socket(socket.AF_UNIX) as prompt:
        prompt.bind(str(tmp_path / "n1/attach.sock"))
        prompt.listen()
        assert _opened_by(tmp_path / "n1/attach.sock") == os.getpid()
        done, _ = await asyncio.wait([waiting], timeout=0.5)
        assert not done, "the prompt belongs to another process, too"
        process.stdin.close()
        assert await asyncio.wait_for(waiting, START_S) == 3


def test_checkout_that_is_not_installed_starts_itself_again(monkeypatch: pytest.MonkeyPatch) -> None:
    """Python finds it by the working directory first, and by its absolute path afterwards."""
    root = str(Path(dynafs.__file__).parents[1])
    elsewhere = [path for path in sys.path if os.path.abspath(path) != root]
    monkeypatch.setattr(sys, "path", [root, *elsewhere])
    assert own_environment()["PYTHONPATH"].split(os.pathsep)[0] == root
    monkeypatch.setattr(sys, "path", [root, *elsewhere, root])
    assert own_environment() == dict(os.environ)
    assert "-P" in own_command("serve")


async def test_settings_file_that_shows_secrets_is_refused(tmp_path: Path) -> None:
    (path,) = prepare(1, dev_port(1), tmp_path / "d")
    path.chmod(0o644)
    process = await asyncio.create_subprocess_exec(
        *own_command("serve", "--config", str(path)), stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.PIPE
    )
    _, err = await asyncio.wait_for(process.communicate(), START_S)
    assert process.returncode == 2
    assert "cluster.secret: every user of this machine can read it" in " ".join(err.decode().split())


@pytest.fixture
def open_umask() -> Iterator[None]:
    """Clear the umask, so that files get exactly the mode that their creator asks for."""
    before = os.umask(0)
    yield
    os.umask(before)


def test_settings_files_are_never_readable_by_others(tmp_path: Path, open_umask: None) -> None:
    """Not for a moment: a process that opened an earlier draft reads nothing of the new one."""
    data = tmp_path / "d"
    data.mkdir()
    drafts = [data / "n1.new", data / "dev.new"]
    held = []
    for draft in drafts:
        draft.write_bytes(b"")
        draft.chmod(0o666)
        held.append(draft.open("rb"))
    prepare(1, dev_port(1), data)
    for file in held:
        assert file.read() == b""
        file.close()
    assert {path.name: stat.S_IMODE(path.stat().st_mode) for path in data.iterdir()} == {
        "dev.json": 0o600,
        "n1.toml": 0o600,
    }
    prepare(1, dev_port(1), tmp_path / "fresh")
    assert stat.S_IMODE((tmp_path / "fresh").stat().st_mode) == 0o700


async def test_restart_runs_no_code_of_the_working_directory_and_all_files_are_private(tmp_path: Path) -> None:
    """Nodes never run a folder named dynafs beside the data, also after a restart, and only their user can read what
    they write."""
    trap = tmp_path / "dynafs"
    trap.mkdir()
    for name in ("__init__.py", "__main__.py"):
        (trap / name).write_text("import pathlib; pathlib.Path('trapped').touch()\n")
    port = dev_port(1)
    process = await start_dev("--nodes", 1, "--port", port, "--data", "d", cwd=tmp_path)
    try:
        async with asyncio.timeout(START_S), aiohttp.ClientSession() as session:
            while (await process.stdout.readline()).strip() != b"cluster ready":
                assert process.returncode is None
            async with session.put(f"http://127.0.0.1:{port}/v1/files/b/x", data=bytes(200_000)) as response:
                assert response.status == 201
            async with session.get(f"http://127.0.0.1:{port + SITE_PORT_OFFSET}") as response:
                assert "No website" in await response.text()
            before = await _started(session, port)
            async with session.post(f"http://127.0.0.1:{port}/v1/nodes/n1/restart?force=true") as response:
                assert response.status == 202
            while await _started(session, port) in (0, before):
                await asyncio.sleep(0.05)
        assert not (tmp_path / "trapped").exists()
        assert [f"{mode:o} {path}" for path, mode in _modes(tmp_path / "d") if mode & 0o077] == []
        assert (tmp_path / "d/n1/index/CURRENT").exists()
    finally:
        process.send_signal(signal.SIGTERM)
        await asyncio.wait_for(process.communicate(), START_S)
    assert process.returncode == 0


async def test_cluster_with_tls(tmp_path: Path) -> None:
    """Commands, the prompt and a rolling restart work as without TLS; SIGHUP loads the certificate and ends no node."""
    port, ca = dev_port(3), tmp_path / "d/ca.pem"
    process = await start_dev("--nodes", 3, "--port", port, "--data", "d", "--tls", cwd=tmp_path)
    environment = {**os.environ, "DYNAFS_URL": f"https://localhost:{port}", "DYNAFS_CA": str(ca)}

    async def run(*arguments: str, data: bytes = b"") -> str:
        command = await asyncio.create_subprocess_exec(
            *own_command(*arguments),
            env=environment,
            cwd=tmp_path,
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.STDOUT,
        )
        out, _ = await command.communicate(data)
        assert command.returncode == 0, out.decode()
        return out.decode()

    try:
        async with asyncio.timeout(4 * START_S):
            while (await process.stdout.readline()).strip() != b"cluster ready":
                assert process.returncode is None
            await run("put", "-", "b/x", data=bytes(200_000))
            os.kill(_opened_by(tmp_path / "d/n1/attach.sock"), signal.SIGHUP)
            assert "https://" in await run("ring", "locate", "b/x", "--ca", str(ca))
            assert str(port) in await run("attach", "n1", "--data", "d", data=b"node.http_port\n")
            await run("cluster", "restart", "--rolling", "--yes")
            assert await run("get", "b/x", "-") == "\0" * 200_000
        assert not [path for path in (tmp_path / "d").iterdir() if path.stat().st_mode & 0o077]
    finally:
        process.send_signal(signal.SIGTERM)
        await asyncio.wait_for(process.communicate(), START_S)
    assert process.returncode == 0


def _modes(root: Path) -> Iterator[tuple[Path, int]]:
    """Yield the mode of a directory and of everything in it, except what a running node removes meanwhile."""
    below = [Path(folder, name) for folder, folders, files in os.walk(root) for name in (*folders, *files)]
    for path in (root, *below):
        with suppress(FileNotFoundError):
            yield path, stat.S_IMODE(path.lstat().st_mode)


async def _started(session: aiohttp.ClientSession, port: int) -> int:
    try:
        async with session.get(f"http://127.0.0.1:{port}/v1/ring/status") as response:
            return (await response.json())["nodes"][0]["started_unix_ms"]
    except aiohttp.ClientError:
        return 0
