"""Deletes in a versioned bucket on a full disk, through both APIs."""

import os

import pytest

from dynafs.client import DynafsClient
from tests.support.s3.servers import TOKEN, refusal

FILES = {
    f"{way}-{size}": os.urandom(size) for way in ("s3", "s3-batch", "native", "native-batch") for size in (9, 99_999)
}


def keys_of(way: str) -> list[str]:
    return [key for key in FILES if key.rpartition("-")[0] == way]


@pytest.mark.parametrize("status", ["Enabled", "Suspended"])
@pytest.mark.parametrize("reserve_mark", [1.0, 1e-9], ids=["hard mark", "reserve"])
async def test_files_are_deleted_and_their_versions_removed(own, reserve_mark, status) -> None:
    server, s3 = own
    await s3.put_object(Bucket="own", Key="s3-9", Body=b"from before versioning")
    await s3.put_bucket_versioning(Bucket="own", VersioningConfiguration={"Status": "Enabled"})
    ids = {key: (await s3.put_object(Bucket="own", Key=key, Body=body))["VersionId"] for key, body in FILES.items()}
    await s3.put_bucket_versioning(Bucket="own", VersioningConfiguration={"Status": status})
    await server.cluster.stop()
    await server.cluster.launch("n1", storage={"soft_mark": 1e-9, "hard_mark": 1e-9, "reserve_mark": reserve_mark})
    assert (await refusal(s3.put_object(Bucket="own", Key="s3-9", Body=b"new")))[1] == 507

    for key in 2 * keys_of("s3"):
        assert (await s3.delete_object(Bucket="own", Key=key))["DeleteMarker"]
    batch = {"Objects": [{"Key": key} for key in keys_of("s3-batch")]}
    assert "Errors" not in await s3.delete_objects(Bucket="own", Delete=batch)
    async with DynafsClient(server.cluster.url(), token=TOKEN) as client:
        for key in keys_of("native"):
            await client.delete("own", key)
        assert [one.error for one in await client.delete_many("own", keys_of("native-batch"))] == [None, None]
    assert "Contents" not in await s3.list_objects_v2(Bucket="own")
    for key, body in FILES.items():
        assert (await s3.get_object(Bucket="own", Key=key, VersionId=ids[key]))["Body"] == body

    # Markers first, so that each version becomes the current one again before it is removed.
    page = await s3.list_object_versions(Bucket="own")
    every = [{"Key": one["Key"], "VersionId": one["VersionId"]} for one in page["DeleteMarkers"] + page["Versions"]]
    assert "Errors" not in await s3.delete_objects(Bucket="own", Delete={"Objects": every})
    assert not {"Versions", "DeleteMarkers"} & set(await s3.list_object_versions(Bucket="own"))
