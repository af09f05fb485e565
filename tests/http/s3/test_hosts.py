"""Which host names are buckets, and which are the endpoint."""

import pytest

from tests.support.s3.raw_requests import Raw, signed

#: (settings, hosts that are the endpoint, hosts that are the bucket `data`)
CASES = [
    ({}, ["localhost:9000", "minio"], ["data.localhost:9000"]),
    ({"public_url": "http://minio.localhost:9000"}, ["minio.localhost:9000", "minio.localhost."], ["data.localhost"]),
    ({"public_url": "https://S3.minio.localhost/"}, ["s3.minio.localhost"], ["data.localhost"]),
    ({"domains": ("Minio.localhost",)}, ["minio.localhost:9000"], ["data.minio.localhost", "data.localhost"]),
    ({"domains": ("a.test", "s3.a.test")}, ["a.test", "s3.a.test"], ["data.a.test", "data.s3.a.test"]),
    ({"domains": ("a.test",), "public_url": "https://s3.a.test"}, ["s3.a.test"], ["data.a.test"]),
    ({"localhost_buckets": False}, ["minio.localhost:9000", "s3.minio.localhost", "data.localhost"], []),
    ({"localhost_buckets": False, "domains": ("a.localhost",)}, ["minio.localhost"], ["data.a.localhost"]),
]


@pytest.mark.parametrize(("settings", "endpoints", "buckets"), CASES, ids=[str(one[0]) for one in CASES])
async def test_hosts_that_the_settings_name_are_the_endpoint(start_s3, settings, endpoints, buckets):
    server = await start_s3(**settings)
    s3 = await server.client(rights={"*": ("admin",)})
    for bucket in ("data", "minio"):
        await s3.create_bucket(Bucket=bucket)
    for host, path in [(host, "/data/k") for host in endpoints] + [(host, "/k") for host in buckets]:
        put = signed("v4", "PUT", path, body=host.encode(), host=host)
        assert (await put.send(server.url)).status == 200, host
        assert (await s3.get_object(Bucket="data", Key="k"))["Body"] == host.encode()
        get = signed("v4", "GET", path, host=host)
        for request in (get, get.with_header("Host", "upstream").with_header("X-Forwarded-Host", host)):
            assert (await request.send(server.url)).body == host.encode(), request
    for host in endpoints:
        assert b"<Name>data</Name>" in (await signed("v4", "GET", "/", host=host).send(server.url)).body
        assert (await Raw.of("GET", f"http://{host}/minio/health/live").send(server.url)).status == 200
    assert "Contents" not in await s3.list_objects_v2(Bucket="minio")


@pytest.mark.usefixtures("no_refusal_delay")
async def test_errors_say_that_the_bucket_came_from_the_host(two_buckets):
    server, _ = two_buckets
    for request, status in (
        (signed("v4", "GET", "/aaa/k", host="minio.localhost"), 404),
        (signed("v4", "PUT", "/aaa/k", host="minio.localhost"), 404),
        (signed("v4", "DELETE", "/aaa/k", host="minio.localhost"), 404),
        (signed("v4", "GET", "/aaa/?location=", host="minio.localhost"), 405),
        (Raw.of("GET", "http://minio.localhost/aaa/k"), 403),
    ):
        answer = await request.send(server.url)
        assert answer.status == status
        assert b"minio" in answer.body, request
        assert b"comes from the host name" in answer.body, request
        assert b"s3.public_url" in answer.body
    for request in (signed("v4", "GET", "/minio/k"), signed("v4", "GET", "/missing", host="aaa.localhost")):
        answer = await request.send(server.url)
        assert (answer.status, b"host name" in answer.body) == (404, False)
