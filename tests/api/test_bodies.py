"""Every JSON body of a real node is one of the structs in `api`, with nothing left out and nothing more."""

import json

import msgspec
import pytest
from aiohttp import ClientSession, FormData

from dynafs.api import buckets, errors, files, keys
from dynafs.api.operating import activity, audit, jobs, losses, nodes, placement, ring, ring_changes
from tests.support.local_cluster import LocalCluster

READS = {
    "/healthz": nodes.Health,
    "/readyz": nodes.Readiness,
    "/v1/cluster": nodes.ClusterView,
    "/v1/files": files.BucketPage,
    "/v1/files/both": files.FilePage,
    "/v1/files/both?delimiter=/": files.FilePage,
    "/v1/buckets": buckets.Buckets,
    "/v1/buckets/both": buckets.Bucket,
    "/v1/metadata/both/a/small": files.FileMetadata,
    "/v1/metadata/both/a/large?limit=1": files.FileMetadata,
    "/v1/explain/both/a/large": placement.Explanation,
    "/v1/explain/both/none": placement.Explanation,
    "/v1/ring": ring.Ring,
    "/v1/ring/status": ring.RingStatus,
    "/v1/ring/history": ring.RingHistory,
    "/v1/ring/transfers": ring.RingTransfers,
    "/v1/ring/owners": ring.RingOwners,
    "/v1/ring/plan": ring.RingPlan,
    "/v1/ring/locate/both/a/small": placement.Places,
    "/v1/jobs": jobs.Jobs,
    "/v1/jobs?node=n2": jobs.Jobs,
    "/v1/activity": activity.Activity,
    "/v1/hints": jobs.Hints,
    "/v1/lost": losses.LostObjects,
    "/v1/audit": audit.AuditEntries,
    "/v1/keys": keys.Keys,
}


async def check(session: ClientSession, method: str, url: str, status: int, shape: type, **options: object) -> None:
    """Assert that an answer is the JSON of a struct, field by field and in the same order."""
    async with session.request(method, url, **options) as response:
        body = await response.read()
        assert response.status == status, body
    found = msgspec.json.decode(body, type=shape)
    assert json.dumps(json.loads(body)) == json.dumps(json.loads(msgspec.json.encode(found))), url


async def test_answers_are_the_structs(cluster: LocalCluster, session: ClientSession) -> None:
    """Reads of everything, after writes that leave concurrent versions, chunks and a staged change."""
    base = cluster.url()
    policy = {"consistency": "available", "conflict": "keep-both", "chunk_size_bytes": 65536}
    await check(session, "PUT", f"{base}/v1/buckets/both", 201, buckets.Bucket, json=policy)
    await check(session, "PUT", f"{base}/v1/files/both/a/large", 201, files.StoredFile, data=bytes(200_000))
    for body in (b"one", b"two"):
        await check(session, "PUT", f"{base}/v1/files/both/a/small", 201, files.StoredFile, data=body)
    await check(session, "GET", f"{base}/v1/files/both/a/small", 300, files.Siblings)
    form = FormData()
    form.add_field("file", b"x", filename="formed")
    await check(session, "POST", f"{base}/v1/files/both/b", 201, files.StoredFiles, data=form)
    change = msgspec.json.encode(ring_changes.Join("n4", 2.0, "z9", "127.0.0.1:1"))
    await check(session, "POST", f"{base}/v1/ring/stage", 200, ring.RingPlan, data=change)
    for target, shape in READS.items():
        await check(session, "GET", base + target, 200, shape)
    await check(session, "POST", f"{base}/v1/ring/clear", 200, ring.RingPlan)
    await check(session, "POST", f"{base}/v1/ring/throttle?bytes_per_s_max=0", 200, nodes.Throttle)
    await check(session, "POST", f"{base}/v1/nodes/n2/resume", 202, nodes.NodeAction)


async def test_census_is_the_struct(cluster: LocalCluster, session: ClientSession) -> None:
    """A census, and the job that takes it."""
    base = cluster.url()
    await check(session, "PUT", f"{base}/v1/files/demo/x", 201, files.StoredFile, data=b"x")
    await check(session, "POST", f"{base}/v1/jobs/census/start", 202, jobs.JobStatus)
    status = "starting"
    while status != "idle":
        async with session.get(f"{base}/v1/jobs") as response:
            status = next(one["state"] for one in (await response.json())["jobs"] if one["name"] == "census")
    await check(session, "GET", f"{base}/v1/census", 200, jobs.Census)


async def test_errors_have_a_code_and_evidence(cluster: LocalCluster, session: ClientSession) -> None:
    """Evidence stands beside the fields that every error has."""
    async with session.get(f"{cluster.url()}/v1/files/none/x") as response:
        body = await response.read()
    assert msgspec.json.decode(body, type=errors.ErrorBody).error.code == "not_found"


@pytest.mark.parametrize(
    "change",
    [
        ring_changes.Join("n4"), ring_changes.Leave("n1"), ring_changes.Replace("n1", "n4"),
        ring_changes.SetWeight("n1", 2.0), ring_changes.SetZone("n1", "z"), ring_changes.SetCopies(3),
        ring_changes.SetCode("4+2"),
    ],
)  # fmt: skip
def test_changes_are_told_apart_by_their_kind(change: ring_changes.RingChange) -> None:
    """A node decodes the change that a client encodes."""
    assert msgspec.json.decode(msgspec.json.encode(change), type=ring_changes.RingChange) == change


def test_every_struct_has_a_schema() -> None:
    """The OpenAPI document is made from them; the limits of numbers stand in it."""
    rooms = (buckets, errors, files, jobs, nodes, placement, ring, ring_changes)
    found = [
        one
        for room in rooms
        for one in vars(room).values()
        if isinstance(one, type)
        and issubclass(one, msgspec.Struct)
        and one.__module__ == room.__name__
        and not one.__name__.startswith("_")
    ]
    _, components = msgspec.json.schema_components([*found, ring_changes.RingChange])
    assert {one.__name__ for one in found} <= set(components)
    assert components["SetWeight"]["properties"]["weight"]["maximum"] == 1e6
    assert components["JobStatus"]["properties"]["runs"]["minimum"] == 0
