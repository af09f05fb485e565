"""aiohttp's private names stand in one module, and an aiohttp that lacks one is refused at the start."""

import asyncio
import inspect
import re
import sys
from pathlib import Path

import aiohttp
import pytest
from aiohttp import web, web_protocol

from dynafs import aiohttp_internals
from dynafs.client import DynafsClient
from dynafs.errors import ConfigError
from tests.support.planted_faults import rename_aiohttps_retry_switch

pytestmark = pytest.mark.everyday

PACKAGE = Path(__file__).parents[3] / "dynafs"
MODULE = PACKAGE / "aiohttp_internals.py"
PRIVATE = re.compile(r"(?:\.|    def |async def )(_[a-z]\w*)")
CURE = f"pip install aiohttp=={aiohttp.__version__}"


@pytest.mark.parametrize(
    ("kind", "name"),
    [
        (web.RequestHandler.__base__, "_buffer_paused"),
        (web.BaseRequest, "_prepare_hook"),
        (aiohttp.StreamReader, "_size"),
    ],
)
async def test_node_does_not_start_without_a_name(make_cluster, monkeypatch, kind, name):
    monkeypatch.delattr(kind, name)
    with pytest.raises(ConfigError, match=f"{name}.*{CURE}"):
        await make_cluster(count=1, n=1, r=1, w=1).launch("n1")


async def test_client_that_would_repeat_writes_does_not_open(monkeypatch):
    rename_aiohttps_retry_switch(monkeypatch)
    with pytest.raises(ConfigError, match=f"_retry_connection.*{CURE}"):
        async with DynafsClient("http://127.0.0.1:1"):
            pass


def test_every_name_that_is_used_is_checked():
    text = MODULE.read_text()
    assert set(PRIVATE.findall(text)) == set(re.findall(r'"(_[a-z]\w*)"', text))


def test_no_subclass_uses_a_private_name_of_aiohttp():
    """Nor does it take one for something of its own."""
    modules = [one for name, one in sys.modules.items() if name.startswith(("dynafs.http", "dynafs.client"))]
    kinds = {one for module in modules for one in vars(module).values() if isinstance(one, type)}
    found = {}
    for kind in kinds:
        bases = [one for one in kind.__mro__ if one.__module__.startswith("aiohttp")]
        if bases and kind not in bases:
            theirs = "".join(Path(inspect.getfile(one)).read_text() for one in bases)
            names = set(re.findall(r"(?:self\.|def )(_\w+)", theirs))
            found[kind.__name__] = names & set(PRIVATE.findall(inspect.getsource(kind)))
    assert {"DirectConnection", "ClientRequest"} <= found.keys()
    assert {kind: names for kind, names in found.items() if names} == {}


def test_no_other_module_reaches_into_aiohttp():
    """Lint finds the private names of other objects, unless it is silenced or cannot see them."""
    evasion = re.compile(r'SLF001|[gs]etattr\([^,]+, "_[a-z]|^\s*(from|import) aiohttp.*\b_[a-zA-Z]', re.MULTILINE)
    folders = ("http", "client", "cli", "launch", "from_minio", "filesystem")
    paths = [path for folder in folders for path in (PACKAGE / folder).rglob("*.py")]
    assert [path for path in paths if evasion.search(path.read_text())] == []


async def test_parser_after_a_large_body_has_every_limit_of_the_first(monkeypatch):
    calls, parser = [], web_protocol.HttpRequestParser

    def recorded(*arguments, **options):
        calls.append((arguments, options))
        return parser(*arguments, **options)

    class Handler(aiohttp_internals.HandlerInternals, web.RequestHandler):
        pass

    for module in (web_protocol, aiohttp_internals):
        monkeypatch.setattr(module, "HttpRequestParser", recorded)
    handler = Handler(web.Server(None), loop=asyncio.get_running_loop(), auto_decompress=False, max_line_size=999)
    handler.restart_parser(b"", web.RequestPayloadError)
    assert calls[0] == calls[1]
