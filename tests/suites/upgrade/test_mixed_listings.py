"""Listings, the census and reports in a cluster with more nodes than copies, some of earlier releases."""

from dynafs import __version__
from dynafs.api.files import FilePage
from dynafs.cli.operating.census import take_census
from dynafs.client import DynafsClient
from dynafs.client.requests.pages import pages
from dynafs.cluster.jobs.tasks import gather_bounded
from tests.support.lost_nodes import run, wait_for
from tests.support.processes import PatientCluster
from tests.support.releases import release


async def test_old_nodes_send_their_share(tmp_path):
    nodes, paths = PatientCluster(tmp_path / "cluster", 5), [f"{number:03}" for number in range(150)]
    try:
        await nodes.launch("n1", source=release("9cba1069", tmp_path))
        await nodes.launch("n2", source=release("cec9fe5e", tmp_path))
        await nodes.launch("n4", source=release("ef88f0bc", tmp_path))
        await nodes.launch("n3", "n5")
        await nodes.wait_ready()
        async with DynafsClient(nodes.url("n3"), is_ring_aware=False) as client:
            await client.make_bucket("demo")
            await gather_bounded((client.put("demo", path, b"x") for path in paths), 8)
            await client.delete_many("demo", paths[::5])
            del paths[::5]
            listed = pages(client, "/v1/files/demo", {"limit": "50"}, FilePage)
            assert [file.path async for page in listed for file in page.files] == paths
            report = await take_census(client, lambda _: None)
            assert (sum(report.files.values()), report.deleted) == (120, 30)
        releases = f"0.2.0 on n1 0.4.0 on n2 0.5.0 on n4 {__version__} on n3, n5"
        await wait_for(nodes, "status", f"Release: {releases}", at="n3")
        await wait_for(nodes, "status", "All data is in place", at="n4")
        for line in ("logs", "config show"):
            assert (await run(nodes, line, at="n3", code=1)).count("is too old") == 3
    finally:
        await nodes.stop()
