"""Scripts of web pages: what the rules of a bucket let them send and see."""

from collections.abc import Mapping

import pytest
from aiohttp import ClientSession, FormData
from botocore.exceptions import ClientError
from yarl import URL

from dynafs.core.files.cors import Cors, CorsRule
from dynafs.http.s3.documents import document, parse
from dynafs.http.s3.errors import S3Error
from dynafs.http.s3.subresources.cors_rules import rules_in
from tests.support.s3.raw_requests import Raw, signed
from tests.support.s3.servers import TOKEN, refusal

PAGE = "https://app.example.com"
RULES = [
    {
        "ID": "uploads", "AllowedMethods": ["PUT", "POST"], "AllowedOrigins": [PAGE], "AllowedHeaders": ["x-amz-*"],
        "ExposeHeaders": ["ETag"], "MaxAgeSeconds": 60,
    },
    {"AllowedMethods": ["GET"], "AllowedOrigins": ["https://*.example.com", "http://localhost:*"]},
    {"AllowedMethods": ["HEAD"], "AllowedOrigins": ["*"]},
]  # fmt: skip


async def test_rules_of_a_bucket(start_s3) -> None:
    server = await start_s3()
    s3 = await server.client(rights={"*": ("admin",)})
    for bucket in ("own", "other"):
        await s3.create_bucket(Bucket=bucket)
    assert await refusal(s3.get_bucket_cors(Bucket="own")) == ("NoSuchCORSConfiguration", 404)
    await s3.put_bucket_cors(Bucket="own", CORSConfiguration={"CORSRules": RULES})
    assert (await s3.get_bucket_cors(Bucket="own"))["CORSRules"] == RULES
    async with ClientSession() as session:

        async def ask(method: str, path: str, origin: str, **fields: str) -> tuple[int, Mapping[str, str]]:
            sent = {"Origin": origin, **{f"Access-Control-Request-{name}": value for name, value in fields.items()}}
            async with session.request(method, f"{server.url}/{path}", headers=sent) as response:
                start = "Access-Control-"
                return response.status, {
                    name.removeprefix(start): value for name, value in response.headers.items() if start in name
                }

        # Browsers ask without a signature.
        found = await ask("OPTIONS", "own/x", PAGE, Method="PUT", Headers="x-amz-date, X-Amz-Acl")
        assert found == (
            200,
            {
                "Allow-Origin": PAGE,
                "Allow-Methods": "PUT, POST",
                "Allow-Headers": "x-amz-date, X-Amz-Acl",
                "Allow-Credentials": "true",
                "Expose-Headers": "ETag",
                "Max-Age": "60",
            },
        )
        for path, origin, fields in (
            ("own/x", PAGE, {"Method": "PUT", "Headers": "x-amz-date, authorization"}),
            ("own/x", PAGE, {"Method": "DELETE"}),
            ("own/x", "https://example.com", {"Method": "GET"}),
            ("other/x", PAGE, {"Method": "PUT"}),
            ("none/x", PAGE, {"Method": "PUT"}),
        ):
            assert await ask("OPTIONS", path, origin, **fields) == (403, {}), (path, origin, fields)
        assert (await ask("OPTIONS", "own/x", PAGE))[0] == 400
        # A page may also read why a request was refused. The rules give no right to the file.
        shown = {"Allow-Origin": "http://localhost:3000", "Allow-Methods": "GET", "Allow-Credentials": "true"}
        assert await ask("GET", "own/x", "http://localhost:3000") == (403, shown)
        assert await ask("HEAD", "own/x", "null") == (403, {"Allow-Origin": "*", "Allow-Methods": "HEAD"})
        assert await ask("GET", "other/x", PAGE) == (403, {})
        url = s3.boto.generate_presigned_url("put_object", {"Bucket": "own", "Key": "x"})
        assert (await ask("PUT", url.removeprefix(f"{server.url}/"), PAGE))[0] == 200
        await s3.delete_bucket_cors(Bucket="own")
        assert await ask("OPTIONS", "own/x", PAGE, Method="PUT") == (403, {})
    with pytest.raises(ClientError, match="at most 8192 bytes"):
        await s3.put_bucket_cors(
            Bucket="own",
            CORSConfiguration={
                "CORSRules": [
                    {"AllowedMethods": ["GET"], "AllowedOrigins": [f"https://{number:0100}"]} for number in range(99)
                ]
            },
        )


@pytest.fixture
async def open_to_page(start_s3):
    """Return a server whose settings allow PAGE, and a client that has stored `own/k`."""
    server = await start_s3(allowed_origins=(PAGE,))
    s3 = await server.client(rights={"own": ("admin",)})
    await s3.create_bucket(Bucket="own")
    await s3.put_object(Bucket="own", Key="k", Body=b"text", ContentDisposition="inline", Metadata={"by": "me"})
    return server, s3


def exposed(value_of) -> set[str]:
    """Return what a response shows to PAGE. value_of: returns a header."""
    assert value_of("Access-Control-Allow-Origin") == PAGE
    assert value_of("Access-Control-Allow-Credentials") is None, "browsers would take the wildcard for a name"
    return set(value_of("Access-Control-Expose-Headers").split(", "))


async def test_a_page_in_the_settings_reads_all_headers_of_a_download(open_to_page) -> None:
    server, _ = open_to_page
    for method, headers in (("GET", {}), ("HEAD", {}), ("GET", {"Range": "bytes=0-1"}), ("GET", {"If-Range": '"a"'})):
        request = signed("v4", method, "/own/k", headers)
        answer = await request.with_header("Origin", PAGE).send(server.url)
        assert exposed(answer.value) >= {"Accept-Ranges", "Content-Disposition", "Content-Range", "ETag", "*"}
        other = await request.with_header("Origin", "https://other.example").send(server.url)
        assert not [name for name, _ in other.fields if name.startswith("access-control-")]


async def test_a_page_in_the_settings_reads_the_response_to_a_form(open_to_page, session) -> None:
    _, s3 = open_to_page
    form = await s3.generate_presigned_post("own", "new")
    for key, status in (("new", 204), ("other", 403)):
        data = FormData(form["fields"] | {"key": key})
        data.add_field("file", b"hi", filename="f")
        async with session.post(form["url"], data=data, headers={"Origin": PAGE}) as response:
            assert response.status == status
            assert exposed(response.headers.get) >= {"Location", "ETag", "*"}


@pytest.mark.usefixtures("no_refusal_delay")
@pytest.mark.parametrize(
    ("target", "status"), [("/own/k", 403), ("/own/%ff", 400), ("/own?prefix=a&prefix=b", 400), ("/healthz", 200)]
)
async def test_a_page_in_the_settings_reads_errors_and_probes(open_to_page, target, status) -> None:
    server, _ = open_to_page
    answer = await Raw.of("GET", server.url + target, [("Origin", PAGE)]).send(server.url)
    assert answer.status == status
    assert exposed(answer.value) >= {"X-Amz-Request-Id", "Retry-After", "Date"}


@pytest.mark.parametrize(
    ("rule", "code"),
    [
        ({"AllowedOrigin": "*"}, "MalformedXML"),
        ({"AllowedMethod": "GET"}, "MalformedXML"),
        ({"AllowedOrigin": "*", "AllowedMethod": "PATCH"}, "InvalidRequest"),
        ({"AllowedOrigin": "https://*.*", "AllowedMethod": "GET"}, "InvalidRequest"),
        ({"AllowedOrigin": "*", "AllowedMethod": "GET", "AllowedHeader": "*-*"}, "InvalidRequest"),
        ({"AllowedOrigin": "*", "AllowedMethod": "GET", "ExposeHeader": "a\r\nSet-Cookie: b"}, "InvalidRequest"),
        ({"AllowedOrigin": "*", "AllowedMethod": "GET", "MaxAgeSeconds": "-1"}, "MalformedXML"),
    ],
)
def test_wrong_rules_are_refused(rule: dict[str, str], code: str) -> None:
    with pytest.raises(S3Error) as caught:
        rules_in(parse(document("CORSConfiguration", {"CORSRule": rule})))
    assert caught.value.s3_code == code


def test_wildcards_stand_for_any_text() -> None:
    (rule,) = Cors.of({"cors": Cors((CorsRule(("a*b", "c"), ("GET",), ("X-*",)),)).stored}).rules
    for origin, fits in (("ab", True), ("a.b", True), ("a", False), ("abc", False), ("c", True), ("cc", False)):
        assert rule.fits(origin, "GET", ["x-y"]) is fits, origin
    assert not rule.fits("c", "GET", ["y"])


async def test_a_native_edit_keeps_the_rules_that_s3_has_set(own, session) -> None:
    server, client = own
    rule = {
        "ID": "all",
        "AllowedOrigins": [PAGE],
        "AllowedMethods": ["PUT", "GET"],
        "AllowedHeaders": ["X-*"],
        "ExposeHeaders": ["ETag"],
        "MaxAgeSeconds": 0,
    }
    await client.put_bucket_cors(Bucket="own", CORSConfiguration={"CORSRules": [rule]})
    url, headers = f"{server.cluster.url()}/v1/buckets/own/cors", {"Authorization": f"Bearer {TOKEN}"}
    async with session.get(url, headers=headers) as response:
        body, headers["If-Match"] = await response.json(), response.headers["ETag"]
    for status in (200, 412):
        body["rules"].append({"origins": ["*"], "methods": ["GET"]})
        async with session.put(url, json=body, headers=headers) as response:
            assert response.status == status
    added = {"AllowedOrigins": ["*"], "AllowedMethods": ["GET"]}
    assert (await client.get_bucket_cors(Bucket="own"))["CORSRules"] == [rule, added]


async def test_every_response_varies_by_origin(start_s3) -> None:
    """A cache must not give a page the response for another page, or for a request without an Origin."""
    server = await start_s3(allowed_origins=(PAGE,))
    s3 = await server.client(rights={"*": ("admin",)})
    await s3.create_bucket(Bucket="own")
    await s3.put_object(Bucket="own", Key="small", Body=b"small")
    await s3.put_object(Bucket="own", Key="large", Body=bytes(5 << 20))
    requests = ({}, {"Origin": PAGE}, {"Origin": "https://other.test"}, {"Range": "bytes=0-1"}, {"If-None-Match": "*"})
    async with ClientSession() as session:
        for key in ("small", "large", "missing"):
            url = await s3.generate_presigned_url("get_object", {"Bucket": "own", "Key": key})
            for headers in requests:
                async with session.get(URL(url, encoded=True), headers=headers) as response:
                    assert response.status != 403
                    assert response.headers.getall("Vary", []) == ["Origin"], (key, headers)
