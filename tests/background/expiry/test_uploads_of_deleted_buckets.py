"""The open uploads of a bucket end with it."""

from dynafs.core.files import FileName
from dynafs.core.files.name import UPLOADS_BUCKET
from dynafs.sim.assembling import begin_upload
from dynafs.sim.client import Target
from tools.bench.counted_cluster import with_cluster


def test_uploads_end_in_batches():
    async def test(cluster):
        services, network, loop = cluster.services, cluster.world.network, cluster.world.loop
        begun = [await begin_upload(services, Target("demo", str(number)), "") for number in range(40)]
        await cluster.fill(UPLOADS_BUCKET, [FileName.of_part(upload_id, 1).path for upload_id, _ in begun])
        network.conditions = type(network.conditions)(delay_s=0.025, jitter_s=0)
        began_s = loop.time()
        await services.uploads.end_all("demo")
        assert (loop.time() - began_s) / 0.05 < len(begun)
        await services.uploads.cleanups.close()
        assert (await services.lister.page(UPLOADS_BUCKET, "", "", b"", 1000, services.own_quorum)).files == []

    with_cluster(3, test, partitions=16)
