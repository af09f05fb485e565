"""Scripts of web pages: what the rules of a bucket let them send and see."""

from collections.abc import Mapping

import pytest
from aiohttp import ClientSession
from botocore.exceptions import ClientError

from dynafs.files.cors import Cors, CorsRule
from dynafs.http.s3.documents import document, parse
from dynafs.http.s3.errors import S3Error
from dynafs.http.s3.subresources.cors_rules import rules_in
from tests.s3.conftest import TOKEN, refusal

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
