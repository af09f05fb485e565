"""Bucket settings to and from real MinIO and Garage."""

from tests.mirror.sites import changes, mirror
from tests.support.local_cluster import shares_cluster

pytestmark = shares_cluster


async def test_files_arrive_from_both_stores(here, minio, garage, bucket):
    for store in (minio, garage):
        name = store.new_bucket()
        store.s3.put_object(Bucket=name, Key="k", Body=b"a")
        assert changes(await mirror(f"{store.name}:{name}", "here:", "--no-settings"))["copied"] == 1
        assert await here.history(name) == "a"
    assert "minio-" in minio.mc("ls", "minio")
