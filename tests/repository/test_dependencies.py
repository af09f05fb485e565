"""Behaviour that sets the lower bounds in pyproject.toml. `tools/dev stress dependencies` runs it on those versions."""

import asyncio
import subprocess
import sys

import pytest

from dynafs.http.s3.checksums import SIZES_BYTES, new_checksum
from tests.support.planted_faults import OTHER_AIOHTTP


@pytest.mark.parametrize("command", [(), ("ring", "stage")])
def test_help_is_shown(command) -> None:
    done = subprocess.run([sys.executable, "-m", "dynafs", *command, "--help"], capture_output=True, check=False)
    assert (done.returncode, done.stderr) == (0, b"")
    assert b"Usage" in done.stdout


@pytest.mark.parametrize("algorithm", SIZES_BYTES)
def test_every_s3_checksum_can_be_computed(algorithm) -> None:
    checksum = new_checksum(algorithm)
    checksum.update(b"contents")
    checksum.update(bytearray(b"as a thread receives them"))
    assert len(checksum.digest()) == SIZES_BYTES[algorithm]


async def test_connection_that_never_sends_is_closed(make_cluster) -> None:
    cluster = make_cluster(count=1, n=1, r=1, w=1, http={"idle_timeout_s": 0.2})
    await cluster.launch("n1")
    reader, writer = await asyncio.open_connection("127.0.0.1", cluster.http_ports["n1"])
    try:
        assert await asyncio.wait_for(reader.read(), 15) == b""
    finally:
        writer.close()


@pytest.mark.parametrize(
    ("damage", "options", "cure"),
    [
        ("import sys; sys.modules['rocksdict'] = None", [], "install dynafs with Python 3.11 to 3.14"),
        (OTHER_AIOHTTP, ["--check"], "pip install aiohttp=="),
    ],
    ids=["rocksdict", "aiohttp"],
)
def test_serve_explains_an_installation_that_cannot_run_a_node(tmp_path, damage, options, cure) -> None:
    code = f"{damage}; from dynafs.__main__ import run; run()"
    command = [sys.executable, "-c", code, "serve", "--data", tmp_path / "data", *options]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (done.returncode, cure in done.stderr) == (2, True), done.stderr
    assert not (tmp_path / "data").exists()
