"""A failed request frees what it held at once: each kind of failure runs with the cycle collector off.

The nodes are in this process, so the checks cover replicas as well as the node that the client talks to.
"""

import asyncio
import json
from base64 import b64encode
from functools import partial

import pytest

from dynafs.local.threads.pool import COMPUTING
from tests.suites.memory.bad_links import BadLinks
from tests.suites.memory.buffers import no_buffer_survives
from tests.suites.memory.scene import (
    CHUNK_BYTES,
    FULL,
    INLINE,
    LARGE,
    ONE_CHUNK,
    WHOLE,
    WRONG_MD5,
    Request,
    Scene,
    forms,
    puts,
)
from tests.support.coding import turn_code_on
from tests.support.encryption import turn_encryption_on
from tests.support.tls_switch import TLS
from tests.support.waiting import until

JSON = {"content-type": "application/json"}
#: The fast path takes the first two.
SIZES = (INLINE, ONE_CHUNK, LARGE)
DOWNLOADS = [Request("GET", "/v1/files/demo/old"), Request("GET", "/demo/old")]


def all_puts(path="demo/new", headers=()):
    return [one.with_headers(dict(headers)) for size_bytes in SIZES for one in puts(size_bytes, path)]


@pytest.fixture
async def make_scene(tmp_path):
    made = []

    async def make(count, has_tls=False, links=None, **settings):
        made.append(scene := Scene(tmp_path, count, has_tls, settings))
        if links:
            scene.cluster.addresses = {("n1", name): links.to(scene.cluster.peer_ports[name]) for name in ("n2", "n3")}
        await scene.start()
        return scene

    yield make
    for one in made:
        await one.cluster.stop()


@pytest.fixture
async def links():
    made = BadLinks()
    yield made
    await made.close()


@pytest.fixture(params=["plain", "tls-encrypted"])
async def alone(request, make_scene):
    """One node. With TLS and encryption, bodies take other paths than through threads that hold the socket."""
    scene = await make_scene(1, has_tls=request.param != "plain")
    if request.param != "plain":
        await turn_encryption_on(scene.cluster, for_all=True)
    return scene


async def test_clients_leave(alone):
    await alone.check([*all_puts(), *forms(LARGE), *await alone.parts()], 0, unsent_bytes=1000, leaves=True)
    await alone.prepare(Request("PUT", "/demo/old", WHOLE))
    await alone.check(DOWNLOADS, 200, read_bytes=CHUNK_BYTES)
    await alone.check([one.with_headers({"range": "bytes=5-"}) for one in DOWNLOADS], 206, read_bytes=CHUNK_BYTES)


async def test_bodies_are_wrong(alone):
    await alone.check([one.with_headers(WRONG_MD5) for one in (*all_puts(), *await alone.parts())], 400, 422)
    digests = {"x-amz-checksum-crc32": b64encode(bytes(4)).decode()}, {"x-amz-content-sha256": "0" * 64}
    await alone.check([Request("PUT", "/demo/new", size, one) for size in SIZES for one in digests], 400)
    framed = [one for one in (*puts(LARGE), *forms(LARGE)) if one.after]
    await alone.check([one._replace(after=b"no end of a chunk or a form\r\n") for one in framed], 400)


async def test_writes_are_refused(make_scene):
    scene = await make_scene(1)
    await scene.prepare(Request("PUT", "/demo/old", INLINE))
    await scene.check(all_puts("demo/old", {"if-none-match": "*"}), 412)
    await scene.check(all_puts("demo/old", {"if-match": '"other"'}), 412)
    quota = json.dumps({"size_bytes_max": INLINE}).encode()
    await scene.prepare(Request("PUT", "/v1/buckets/demo/quota", 0, JSON, quota))
    await scene.check([*all_puts(), *forms(LARGE)], 403, 507)


async def test_clients_stall(make_scene):
    scene = await make_scene(1, http={"body_rate_window_s": 0.2})
    await scene.check([*puts(LARGE), *forms(LARGE)], 400, 408, unsent_bytes=1000)


async def test_nodes_are_full(make_scene):
    scene = await make_scene(3)
    uploads = [*puts(ONE_CHUNK), Request("PUT", "/demo/new", LARGE), *forms(ONE_CHUNK), *await scene.parts()]
    await scene.restart("n3", storage=FULL)
    await scene.check(uploads, 200, 201, 204)
    await scene.restart("n3")
    await scene.restart("n1", storage=FULL)
    await scene.check(uploads, 200, 201, 204)
    await scene.restart("n2", storage=FULL)
    await scene.check(uploads, 507)


async def test_quorum_is_lost(make_scene):
    scene = await make_scene(3)
    uploads = [*all_puts(), *forms(LARGE), *await scene.parts()]
    await scene.prepare(Request("PUT", "/v1/files/demo/old?w=3", INLINE))
    await scene.cluster.stop("n2", "n3")
    await scene.check([*uploads, *DOWNLOADS], 503)


@pytest.mark.parametrize(
    ("fault", "kind"),
    [("cut", "sealed"), ("flip", "plain"), ("flip", "sealed"), ("flip", "coded"), ("silence", "plain")],
)
async def test_peers_fail_in_the_middle_of_a_transfer(make_scene, links, fault, kind):
    scene = await make_scene(3, links=links, peers={"seal": "always" if kind == "sealed" or TLS.context else "never"})
    if kind == "coded":
        await turn_code_on(scene.cluster)
    # A full node has no chunks of its own, so it needs its peers for reads, too.
    await scene.restart("n1", storage=FULL)
    await scene.prepare(Request("PUT", "/demo/old", LARGE))
    if fault == "silence":
        await scene.restart("n1", storage=FULL, timeouts={"request_s": 0.3})
    links.fault = fault

    async def meets_fault(request):
        """A request fails earlier if n1 has not yet connected again."""
        await scene.wait_ready()
        before = links.fault_count
        assert (await scene.send(request))[0] == 503
        return links.fault_count > before

    for request in (Request("PUT", "/demo/new", LARGE), DOWNLOADS[0]):
        async with scene.frees_all():
            await until(partial(meets_fault, request))
            if fault == "silence":
                await links.cut()


async def test_work_fails_in_a_thread():
    """As it does when a thread receives a damaged body. Whether one does depends on how fast the body arrives."""
    async with no_buffer_survives(None):
        outcomes = await asyncio.gather(COMPUTING.run(divmod, bytes(LARGE), 0), return_exceptions=True)
        assert isinstance(outcomes.pop(), TypeError)
