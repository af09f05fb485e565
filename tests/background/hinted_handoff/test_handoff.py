"""Hinted handoff between real nodes."""

import os

import pytest
from aiohttp import ClientSession

from dynafs.api.operating.ring_changes import SetWeight
from dynafs.core.files import FileName
from tests.support.coding import change_ring
from tests.support.file_requests import put
from tests.support.waiting import until, until_equal

MIB = 1 << 20


async def hints(session: ClientSession, url: str) -> list[dict[str, object]]:
    async with session.get(f"{url}/v1/hints") as response:
        reply = await response.json()
        assert not reply["silent"] or reply["silent"] == {"n3": "peer_unreachable"}
        return reply["hints"]


async def until_three_copies(cluster, session: ClientSession, path: str) -> None:
    """A write is acknowledged before its fallback has stored it."""
    async with session.get(f"{cluster.url()}/v1/metadata/{path}") as response:
        ids = [bytes.fromhex(chunk["id"]) for chunk in (await response.json())["chunks"]]
    stores, key = [node.store for node in cluster.nodes.values()], FileName(*path.split("/")).key
    await until(lambda: sum(bool(store.read_record(key)) for store in stores) >= 3)
    await until(lambda: all(sum(store.chunk_state(one) == "present" for store in stores) >= 3 for one in ids))


@pytest.mark.everyday
async def test_fallbacks_deliver_what_an_owner_missed(make_cluster, session: ClientSession) -> None:
    """Hints are listed while an owner is down, and removed when it is up again and has everything."""
    cluster = make_cluster(count=5, healing={"handoff_interval_s": 0.5, "anti_entropy_after_return_s": 3600.0})
    await cluster.start()
    await cluster.stop("n3")
    files = {f"demo/f{number}": os.urandom((1000, 3 * MIB)[number % 2]) for number in range(8)}
    for path, contents in files.items():
        assert await put(session, cluster.file_url(path), contents) == 201
        await until_three_copies(cluster, session, path)
    rows = await hints(session, cluster.url())
    assert {row["target"] for row in rows} == {"n3"}
    assert "n3" not in {row["keeper"] for row in rows}
    await cluster.start("n3")
    await until_equal([], lambda: hints(session, cluster.url()))
    for path in files:
        async with session.get(f"{cluster.url('n3')}/v1/metadata/{path}") as response:
            reply = await response.json()
        assert reply["record"].get("n3", "current") == "current"
        assert all(chunk["copies"].get("n3", "present") == "present" for chunk in reply["chunks"])


async def test_a_former_owner_does_not_send_small_files_that_the_owners_have(make_cluster, session) -> None:
    """As when a member gets its partitions back after a rebuild."""
    cluster = make_cluster(count=4)
    await cluster.start()
    names = [FileName("demo", f"f{number}") for number in range(12)]
    for name in names:
        assert await put(session, cluster.file_url(f"demo/{name.path}?w=3"), os.urandom(5000)) == 201
    stores, jobs = zip(*((one.store, one.services.jobs["handoff"]) for one in cluster.nodes.values()), strict=True)

    def copies() -> int:
        return sum(bool(store.read_record(name.key)) for store in stores for name in names)

    async def sent() -> float:
        async with session.get(f"{cluster.url()}/metrics") as response:
            return float((await response.text()).partition("\ndynafs_records_repaired_total ")[2].split()[0])

    for job in jobs:
        job.pause()
    await change_ring(cluster, SetWeight("n4", 0.01))
    before, strays = await sent(), copies() - 3 * len(names)
    for job in jobs:
        job.resume()
    await until_equal(3 * len(names), copies)
    # The record of the bucket is small, and is sent unasked.
    assert await sent() - before <= 3 < strays
