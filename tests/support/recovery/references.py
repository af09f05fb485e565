"""A cluster whose chunks lose their references."""

from dynafs.core.files import FileName
from dynafs.core.wire.records import decode_record
from dynafs.core.wire.segments import chunk_id_of
from dynafs.objects.contents.chunker import BodyInfo, UploadPlan
from dynafs.objects.contents.publish import WriteTarget
from dynafs.sim.client import pieces_of
from tests.support.file_requests import put

QUICK = {"collection_interval_s": 0.1, "collection_grace_s": 0.5}
SINGLE = {"count": 1, "n": 1, "r": 1, "w": 1}
BODY = bytes(range(250)) * 400
CHUNK_ID = chunk_id_of(BODY)


async def started(make_cluster, session, **shape):
    """Return a cluster in which demo/kept and demo/gone share one chunk."""
    cluster = make_cluster(healing=QUICK, **shape)
    await cluster.start()
    for path in ("kept", "gone"):
        assert await put(session, cluster.file_url(f"demo/{path}?w={cluster.n}"), BODY) == 201
    return cluster


def version_of(cluster, path):
    return decode_record(cluster.nodes["n1"].store.read_record(FileName("demo", path).key)).newest


def references_of(cluster, name, path) -> list[bytes]:
    rows = cluster.rows(name).read("references")
    return [row for row, value in rows.items() if value.endswith(FileName("demo", path).key)]


def lose_references(cluster, path) -> None:
    for name in cluster.names:
        cluster.rows(name).delete("references", *references_of(cluster, name, path))


async def put_paged(cluster, path, body) -> None:
    """Store a body in chunks so small that its manifest has pages."""
    services = cluster.nodes["n1"].services
    plan = UploadPlan(WriteTarget(FileName("demo", path), services.own_quorum), 100, BodyInfo(len(body)))
    await services.uploader.upload(plan, pieces_of(body, len(body), 0))
    assert version_of(cluster, path).manifest.paged
