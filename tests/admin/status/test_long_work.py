"""Work that takes long shows in the status, with its progress, and commands that wait for it have a bar."""

import asyncio
import json
import os

from tests.support.cli.terminals import on_terminal
from tests.support.clocks import let_time_pass
from tests.support.lost_nodes import request, run
from tests.support.waiting import until


async def running(cluster, at="n1"):
    """Return {(node, job): its progress} as the status has them."""
    found = json.loads((await request(cluster, at, "/v1/status"))[1])
    return {(one["node"], one["job"]): one["transfer"] for one in found["background"]}


async def test_any_job_shows_once_it_takes_long(cluster, monkeypatch):
    release = asyncio.Event()

    async def work(job):
        job.progress.begin("widgets", 4)
        job.progress.advance(1)
        await release.wait()

    monkeypatch.setattr("dynafs.admin.status.background.SHOWN_AFTER_MS", 600_000)
    job = cluster.nodes["n2"].services.jobs.add("novel", work, None)
    job.start()
    job.run_soon()
    await until(lambda: job.status.progress)
    assert ("n2", "novel") not in await running(cluster)

    let_time_pass(monkeypatch, cluster, 600_000)
    assert (await running(cluster))["n2", "novel"]["progress"] == 0.25
    assert "novel on n2: 25% of the widgets" in await on_terminal("status", url=cluster.url())
    assert "novel" not in await run(cluster, "ring status"), "it copies nothing"
    release.set()
    await until(lambda: job.status.runs)
    assert ("n2", "novel") not in await running(cluster)


async def test_the_scrub_shows_its_progress_and_a_census_has_a_bar(make_cluster):
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start()
    assert (await request(cluster, "n1", "/v1/files/demo/f", "PUT", data=os.urandom(100_000)))[0] == 201
    await run(cluster, "jobs --limit scrub=1B/s --start scrub")

    async def scrub_progress():
        return (await running(cluster)).get(("n1", "scrub"))

    assert (await until(scrub_progress))["phase"] == "chunks"
    assert "━" in await on_terminal("census", url=cluster.url())
    assert "━" not in await run(cluster, "census")
