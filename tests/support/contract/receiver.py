"""A webhook on loopback, and the real mc."""

import asyncio
import os
from contextlib import asynccontextmanager
from types import SimpleNamespace

import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from tools.bench.programs import installed_program


@asynccontextmanager
async def receiver():
    """Yield a webhook that answers with its `status`. accepted: (request, its JSON)."""
    hook = SimpleNamespace(status=200, accepted=[], url="")
    hook.keys = lambda: {body["Key"] for _, body in hook.accepted}

    async def handle(request):
        body = await request.json()
        if hook.status == 200:
            hook.accepted.append((request, body))
        return web.Response(status=hook.status)

    async with RawTestServer(handle) as server:
        hook.url = str(server.make_url("/hook"))
        yield hook


@asynccontextmanager
async def running_mc(deployment, home, *words):
    """Yield the process. The cluster is the alias `d`."""
    program, user = installed_program("mc") or pytest.skip("mc is not installed; see testing.md"), deployment.admin
    alias = deployment.s3_url.replace("//", f"//{user.key_id}:{user.secret}@")
    env = {"HOME": str(home), "MC_HOST_d": alias, "MC_UPDATE": "off", "PATH": os.environ["PATH"]}
    process = await asyncio.create_subprocess_exec(program, "--json", *words, env=env, stdout=asyncio.subprocess.PIPE)
    try:
        yield process
    finally:
        if process.returncode is None:
            process.kill()
        await process.communicate()
