"""The health checks of both images, on a machine that is slow to answer."""

import asyncio
import json
import os
import re
import shutil
import sys

import msgspec
import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from dynafs.config.endpoint import ENDPOINT_FILE, MANAGED_FOLDER, Endpoint
from tests.support.commands import ROOT

PROGRAMS = {"python": sys.executable, "mc": ROOT / "configs/minio-image/mc"}
DELAY_S = 2.5


@pytest.mark.skipif(not shutil.which("curl"), reason="needs curl")
async def test_a_slow_node_is_healthy(tmp_path):
    async def answer(_):
        await asyncio.sleep(DELAY_S)
        return web.Response()

    async def run(timeout_s, command):
        program, *arguments = json.loads(command)
        variables = {"PATH": os.environ["PATH"], "DYNAFS_DATA": str(tmp_path)}
        check = await asyncio.create_subprocess_exec("timeout", timeout_s, PROGRAMS[program], *arguments, env=variables)
        return await check.wait()

    dockerfile = (ROOT / "Dockerfile").read_text().replace("\\\n", "")
    checks = re.findall(r"^HEALTHCHECK .*--timeout=(\d+)s .* CMD (.+)", dockerfile, re.MULTILINE)
    async with RawTestServer(answer) as node:
        url = f"http://127.0.0.1:{node.port}"
        (tmp_path / MANAGED_FOLDER).mkdir()
        (tmp_path / MANAGED_FOLDER / ENDPOINT_FILE).write_bytes(msgspec.json.encode(Endpoint(url, url)))
        assert await asyncio.gather(*(run(*check) for check in checks)) == [0, 0]
