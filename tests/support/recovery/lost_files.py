"""Files in a `LocalCluster`, and what the status and `dynafs lost` say of them."""

import json
import random

import pytest

from tests.support.cli.in_process import dynafs
from tests.support.lost_nodes import request
from tests.support.waiting import until

#: Each fills a segment file.
FILES = {name: random.Random(name).randbytes(100_000) for name in "abc"}
SMALL_SEGMENTS = {"segment_size_bytes_max": 64 << 10, "soft_mark": 1.0, "hard_mark": 1.0, "reserve_mark": 1.0}
#: Conditional writes wait for up to a minute after a resync.
NO_ALARM = "^healthy|^warning.*this ends by itself"


async def status(cluster, at="n1"):
    """Return the verdict, all problems and the next step in one text."""
    found = json.loads((await request(cluster, at, "/v1/status"))[1])
    return " | ".join([found["verdict"], *(one["text"] for one in found["problems"]), f"Next: {found['next_step']}"])


async def until_status(cluster, verdict, *words, at="n1"):
    seen = []

    async def is_so():
        seen[:] = [await status(cluster, at)]
        return seen[0].startswith(verdict) and all(one in seen[0] for one in words)

    try:
        await until(is_so, 20)
    except AssertionError:
        pytest.fail(f"the status is not {verdict} with {words}: {seen[0]}")


async def lost(cluster, *options):
    """Return the exit code and the JSON of `dynafs lost`."""
    code, output, _ = await dynafs("lost", "--json", *options, url=cluster.url())
    return code, json.loads(output)


async def lost_paths(cluster):
    return [one["path"] for one in (await lost(cluster))[1]["objects"]]


async def put(cluster, files):
    for path, contents in files.items():
        assert (await request(cluster, "n1", f"/v1/files/demo/{path}?w={cluster.n}", "PUT", data=contents))[0] == 201


async def assert_readable(cluster, files):
    for path, contents in files.items():
        assert await request(cluster, "n1", f"/v1/files/demo/{path}") == (200, contents), path


async def run_job(cluster, name, *nodes):
    for job in [cluster.nodes[node].services.jobs[name] for node in nodes or cluster.nodes]:
        job.run_now()
        await until(lambda job=job: job.status.state == "idle")


async def restart(cluster):
    await cluster.stop()
    await cluster.start()


def segments(cluster, node="n1"):
    return sorted((cluster.path / node / "segments").iterdir())
