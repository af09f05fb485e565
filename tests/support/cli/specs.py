"""A node and a working directory for `dynafs apply`."""

from pathlib import Path

import pytest

from dynafs.client import DynafsClient
from tests.support.cli.in_process import dynafs
from tests.support.local_cluster import LocalCluster
from tests.support.ports import free_port

TOKEN, SECRET = "a-token-of-good-length", "the-secret-of-the-website"
PAGE = Path(__file__).parents[3] / "dynafs/docs/operating/apply.md"


class Store:
    """One node, and the commands for it."""

    def __init__(self, path):
        self.s3 = f"127.0.0.1:{free_port()}"
        self.nodes = LocalCluster(path, count=1, n=1, r=1, w=1, http={"token": TOKEN}, s3={"listen": self.s3})

    async def run(self, *arguments, token=TOKEN, code=0):
        found, out, err = await dynafs(*arguments, "--token", token, url=self.nodes.url())
        assert found == code, out + err
        assert SECRET not in out + err
        return out + err

    async def apply(self, text, *options, **expected):
        Path("store.toml").write_bytes(text.encode())
        return await self.run("apply", "-f", "store.toml", *options, **expected)


@pytest.fixture(autouse=True)
def workplace(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("WEBSITE_SECRET", SECRET)


@pytest.fixture
async def store(tmp_path):
    made = Store(tmp_path / "single")
    await made.nodes.launch("n1")
    yield made
    await made.nodes.stop()


def connect(store, token=""):
    return DynafsClient(store.nodes.url(), token, is_ring_aware=False)


@pytest.fixture
async def operator(store):
    async with connect(store, TOKEN) as client:
        yield client
