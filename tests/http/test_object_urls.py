"""URLs of objects as people and web pages write them."""

import pytest

from tests.support.local_cluster import shares_cluster


@shares_cluster
@pytest.mark.parametrize(
    ("query", "status"),
    [
        ("v=3", 200),
        ("1700000000", 200),
        ("ver=6.1&_=1&_=2&utm_source=mail&r=2", 200),
        ("v=3&r=9", 400),
        ("consistancy=strong", 400),
        ("versionId=null", 400),
        ("R=3", 400),
    ],
)
async def test_a_read_without_a_key_ignores_cache_busters_but_no_typos(cluster, own_bucket, session, query, status):
    url = cluster.file_url(f"{own_bucket}/a.png")
    await session.put(url, data=b"png")
    for method in ("GET", "HEAD"):
        assert (await session.request(method, f"{url}?{query}")).status == status
    assert (await session.get(f"{url}?{query}", headers={"Authorization": "Bearer any"})).status == 400
    assert (await session.delete(f"{url}?{query}")).status == 400


@shares_cluster
@pytest.mark.parametrize("query", ["", "?r=2"], ids=["fast", "general"])
@pytest.mark.parametrize(
    ("path", "status", "listing"), [("", 400, ""), ("dir/", 404, "?prefix=dir/"), ("a+b/", 404, "?prefix=a%2Bb/")]
)
async def test_a_read_of_a_folder_names_its_listing(cluster, own_bucket, session, query, path, status, listing):
    await session.put(cluster.file_url(f"{own_bucket}/{path}a"), data=b"a")
    response = await session.get(cluster.file_url(f"{own_bucket}/{path}") + query)
    named = (await response.json())["error"]["message"].split()[-1]
    assert (response.status, named) == (status, f"/v1/files/{own_bucket}{listing}")
    listed = await (await session.get(cluster.url("n1") + named)).json()
    assert [one["path"] for one in listed["files"]] == [f"{path}a"]
