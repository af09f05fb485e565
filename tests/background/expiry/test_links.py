"""The job `expiry` removes the records of links that have expired."""

from dynafs.client import DynafsClient
from tests.support.clocks import let_time_pass
from tests.support.waiting import until_equal


async def test_expired_links_are_removed_and_the_others_stay(make_cluster, monkeypatch):
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start()
    records = cluster.nodes["n1"].services.key_records

    async def stored():
        return [one.name for one in await records.all("link:")]

    async with DynafsClient(cluster.url()) as client:
        await client.put("photos", "a", b"a")
        _, lasting = [await client.create_link("photos", lasts_s=lasts_s) for lasts_s in (60, 600)]
        let_time_pass(monkeypatch, cluster, 120_000)
        assert (await client.links(), len(await stored())) == ([lasting.__replace__(url="")], 2)
        await client.act_on_job("expiry", "start")
        await until_equal([lasting.id], stored)
