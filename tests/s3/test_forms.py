"""Forms of web pages: what boto3 and other libraries sign, and what visitors change."""

import asyncio
import base64
import hmac
import json
import zlib
from datetime import UTC, datetime, timedelta
from typing import Any
from urllib.parse import parse_qsl, urlsplit

import pytest
from aiohttp import ClientResponse, ClientSession, FormData
from multidict import CIMultiDict

from dynafs.access import AccessKey
from dynafs.access.key import ANONYMOUS_ID
from dynafs.http.s3.call import attributes_of
from dynafs.http.s3.errors import S3Error
from dynafs.http.s3.forms.policy import Policy
from tests.s3.conftest import SECRET

NOW_S = 1_800_000_000
#: Of the file that tests send.
CRC32 = base64.b64encode(zlib.crc32(b"a picture").to_bytes(4, "big")).decode()
SOON = "2027-01-15T08:00:01Z"


@pytest.fixture
async def page(start_s3):
    """Return a server with the bucket `own`, and a client that signs forms for it."""
    server = await start_s3(allowed_origins=("https://app.example.com",))
    client = await server.client(rights={"own": ("admin",)})
    await client.create_bucket(Bucket="own")
    return server, client


async def send(url: str, fields: dict[str, str], body: bytes = b"a picture", filename: str = "c\\cat.jpg") -> Any:
    """Send a form as a browser does; return its status, its header fields and its body."""
    form = FormData(quote_fields=False)
    for name, value in fields.items():
        form.add_field(name, value)
    form.add_field("file", body, filename=filename, content_type="image/jpeg")
    origin = {"Origin": "https://app.example.com"}
    async with ClientSession() as session, session.post(url, data=form, headers=origin, allow_redirects=False) as found:
        return _shown(found, await found.text())


def _shown(found: ClientResponse, text: str) -> tuple[int, Any, str]:
    return found.status, found.headers, text


async def test_forms_of_boto3(page) -> None:
    """Both versions of signatures, names from the browser, and the responses that a form asks for."""
    server, client = page
    new = await server.client(rights={"own": ("admin",)}, signature_version="s3v4")
    for signer, status in ((client, "201"), (new, "200"), (new, "204"), (new, "999")):
        extra = {"success_action_status": status, "x-amz-meta-by": "me", "Content-Type": "image/png", "acl": "private",
                 "tagging": "<Tagging><TagSet><Tag><Key>a</Key><Value>1</Value></Tag></TagSet></Tagging>"}  # fmt: skip
        conditions = [{"success_action_status": status}, ["starts-with", "$x-amz-meta-by", ""], {"acl": "private"},
                      ["starts-with", "$Content-Type", "image/"], ["content-length-range", 1, 9],
                      ["starts-with", "$tagging", ""]]  # fmt: skip
        form = await signer.generate_presigned_post("own", "in/${filename}", Fields=extra, Conditions=conditions)
        found, headers, text = await send(
            form["url"], {**form["fields"], "x-ignore-me": "1", "x-amz-checksum-crc32": CRC32}
        )
        assert found == int(status if status != "999" else "204"), text
        assert headers["Access-Control-Allow-Origin"] == "https://app.example.com"
        stored = await client.get_object(Bucket="own", Key="in/cat.jpg", ChecksumMode="ENABLED")
        assert (stored["Body"], stored["ContentType"], stored["Metadata"]) == (b"a picture", "image/png", {"by": "me"})
        assert (stored["ETag"], stored["TagCount"], stored["ChecksumCRC32"]) == (headers["ETag"], 1, CRC32)
        assert ("<Key>in/cat.jpg</Key>" in text) == (status == "201")
        await client.delete_object(Bucket="own", Key="in/cat.jpg")
    target = {"success_action_redirect": "https://app.example.com/done?x=1"}
    form = await new.generate_presigned_post("own", "a b", Fields=target, Conditions=[target])
    found, headers, _ = await send(form["url"], form["fields"])
    place = urlsplit(headers["Location"])
    assert (found, place.netloc, place.path) == (303, "app.example.com", "/done")
    assert dict(parse_qsl(place.query)) == {"x": "1", "bucket": "own", "key": "a b", "etag": headers["ETag"]}
    await _check_refusals(server, new)


async def _check_refusals(server, client) -> None:
    """What the site did not sign is refused, and nothing is stored."""
    limits = [["content-length-range", 5, 9]]
    form = await client.generate_presigned_post("own", "new", Conditions=limits)
    url, good = form["url"], form["fields"]
    stranger = await client.generate_presigned_post("other", "new")
    late = await client.generate_presigned_post("own", "new", ExpiresIn=-5)
    for fields, body, code in (
        ({**good, "key": "other"}, b"12345", "AccessDenied"),
        ({**good, "Content-Type": "text/html"}, b"12345", "AccessDenied"),
        ({**good, "x-amz-signature": "0" * 64}, b"12345", "SignatureDoesNotMatch"),
        ({**good, "x-amz-credential": "unknown" + good["x-amz-credential"]}, b"12345", "InvalidAccessKeyId"),
        (stranger["fields"], b"12345", "AccessDenied"),
        (late["fields"], b"12345", "AccessDenied"),
        (good, b"1234", "EntityTooSmall"),
        ({**good, "x-amz-checksum-crc32": CRC32}, b"12345", "BadDigest"),
        (good, b"1234567890", "EntityTooLarge"),
        ({name: value for name, value in good.items() if name != "x-amz-signature"}, b"12345", "InvalidArgument"),
        ({name: value for name, value in good.items() if name != "key"}, b"12345", "AccessDenied"),
        ({"x" * 30_000: "", **good}, b"12345", "MalformedPOSTRequest"),
        ({"note": "x" * 30_000, **good}, b"12345", "MaxPostPreDataLengthExceededError"),
        ({"key": "new"}, b"12345", "AccessDenied"),
    ):
        status, _, text = await send(url, fields, body)
        assert f"<Code>{code}</Code>" in text, (fields, text)
        assert status in (400, 403)
    assert [one["Key"] for one in (await client.list_objects_v2(Bucket="own"))["Contents"]] == ["a b"]
    await server.cluster.nodes["n1"].services.access_keys.store(AccessKey(id=ANONYMOUS_ID, grants={"own": ("write",)}))
    assert (await send(url, {"key": "new"}))[0] == 204
    # A browser without a file sends an empty name.
    assert "a field named 'key'" in (await send(url, {"key": "${filename}"}, b"", ""))[2]


async def test_forms_signed_by_version_2(page) -> None:
    """Names of fields in any case; every part may have a filename, as the library `requests` sends them."""
    _, client = page
    expiration = (datetime.now(UTC) + timedelta(hours=1)).strftime("%Y-%m-%dT%H:%M:%SZ")
    conditions = [{"bUcKeT": "own"}, ["StArTs-WiTh", "$KeY", "foo"], {"acl": "private"}]
    policy = base64.b64encode(json.dumps({"expiration": expiration, "conditions": conditions}).encode())
    signature = base64.b64encode(hmac.digest(SECRET.encode(), policy, "sha1"))
    form = FormData()
    for name, value in {"kEy": "foo.txt", "AWSAccessKeyId": "tester", "aCl": "private", "signature": signature,
                        "pOLICy": policy, "file": "bar", "key": "late"}.items():  # fmt: skip
        form.add_field(name, value, filename=name)
    url = client.boto.meta.endpoint_url + "/own"
    async with ClientSession() as session, session.post(url, data=form) as found:
        assert found.status == 204, await found.text()
    assert (await client.get_object(Bucket="own", Key="foo.txt"))["Body"] == b"bar"
    assert len((await asyncio.to_thread(client.boto.list_objects_v2, Bucket="own"))["Contents"]) == 1


def _policy(*conditions: Any, **changes: Any) -> str:
    document = {"expiration": SOON, "conditions": [{"key": "a"}, *conditions], **changes}
    return base64.b64encode(json.dumps(document).encode()).decode()


@pytest.mark.parametrize(
    "policy",
    [
        "?", base64.b64encode(b"{").decode(), _policy({}), _policy([]), _policy(["eq", "key", "a"]),
        _policy(["is", "$key", "a"]), _policy(["eq", "$key", ["a"]]), _policy(["content-length-range", 0]),
        _policy(["content-length-range", -1, 0]), _policy(expiration="2027-01-15 08:00:01+00:00"),
        _policy(expiration="2027-13-15T08:00:01Z"), _policy(expiration=5), _policy(conditions=None),
    ],
)  # fmt: skip
def test_malformed_policies_are_refused(policy: str) -> None:
    with pytest.raises(S3Error) as caught:
        Policy.of(policy)
    assert caught.value.s3_code == "InvalidPolicyDocument"


@pytest.mark.parametrize(
    ("conditions", "fields", "is_allowed"),
    [
        ([], {}, True),
        ([], {"x-ignore-this": "1", "awsaccesskeyid": "2", "signature": "3", "policy": "4"}, True),
        ([], {"acl": "private"}, False),
        ([{"acl": "private"}], {}, False),
        ([["starts-with", "$acl", ""]], {}, False),
        ([["starts-with", "$acl", ""]], {"acl": ""}, True),
        ([["eq", "$acl", "private"]], {"acl": "privat"}, False),
        ([{"success_action_status": 201}], {"success_action_status": "201"}, True),
        ([["starts-with", "$Content-Type", "image/"]], {"content-type": "image/png, image/gif"}, True),
        ([["starts-with", "$Content-Type", "image/"]], {"content-type": "image/png,text/html"}, False),
    ],
)
def test_every_field_needs_a_condition_and_every_condition_its_field(conditions, fields, is_allowed: bool) -> None:
    policy = Policy.of(_policy(*conditions))
    if is_allowed:
        policy.check({"key": "a", **fields}, NOW_S)
        with pytest.raises(S3Error, match="expired"):
            policy.check({"key": "a", **fields}, NOW_S + 1)
        return
    with pytest.raises(S3Error) as caught:
        policy.check({"key": "a", **fields}, NOW_S)
    assert caught.value.s3_code == "AccessDenied"


@pytest.mark.parametrize("name", ["", "a b", "a:b", "(a)", "ü", "a\r\nb"])
def test_metadata_has_names_that_header_fields_can_have(name: str) -> None:
    """Clients could not read the file with others."""
    with pytest.raises(S3Error) as caught:
        attributes_of(CIMultiDict({f"x-amz-meta-{name}": "1"}))
    assert caught.value.s3_code == "InvalidArgument"


def test_the_narrowest_range_of_sizes_counts() -> None:
    policy = Policy.of(_policy(["content-length-range", 1, 9], ["Content-Length-Range", "3", "20"]))
    assert (policy.smallest_bytes, policy.largest_bytes) == (3, 9)


async def test_leading_spaces_count_in_prefixes(page) -> None:
    _, client = page
    form = await client.generate_presigned_post("own", "in/${filename}")
    for key, status in ((" in/x", 403), ("\xa0in/x", 403), ("in/ x", 204)):
        assert (await send(form["url"], {**form["fields"], "key": key}))[0] == status
