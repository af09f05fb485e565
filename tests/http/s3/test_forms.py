"""Forms of web pages: what boto3 and other libraries sign, and what visitors change."""

import base64
import hashlib
import json
import zlib
from typing import Any
from urllib.parse import parse_qsl, urlsplit

import pytest
from aiohttp import ClientSession, FormData
from multidict import CIMultiDict

from dynafs.core.access.records import AnonymousRecord
from dynafs.http.s3.call import attributes_of
from dynafs.http.s3.errors import S3Error
from dynafs.http.s3.forms.policy import FormPolicy
from tests.support.s3.forms import send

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


@pytest.mark.parametrize(("prefix", "status"), [("", 204), ("image/", 403)])
async def test_form_may_omit_a_field_that_may_have_any_value(page, prefix, status) -> None:
    _, client = page
    form = await client.generate_presigned_post("own", "a", Conditions=[["starts-with", "$Content-Type", prefix]])
    assert (await send(form["url"], form["fields"]))[0] == status


async def test_forms_of_boto3(page) -> None:
    """Both versions of signatures, names from the browser, and the responses that a form asks for."""
    server, client = page
    new = await server.client(rights={"own": ("admin",)}, signature_version="s3v4")
    for signer, status in ((client, "201"), (new, "200"), (new, "204"), (new, "999")):
        extra = {
            "success_action_status": status,
            "x-amz-meta-by": "me",
            "Content-Type": "image/png",
            "acl": "private",
            "tagging": "<Tagging><TagSet><Tag><Key>a</Key><Value>1</Value></Tag></TagSet></Tagging>",
        }
        conditions = [
            {"success_action_status": status},
            ["starts-with", "$x-amz-meta-by", ""],
            {"acl": "private"},
            ["starts-with", "$Content-Type", "image/"],
            ["content-length-range", 1, 9],
            ["starts-with", "$tagging", ""],
        ]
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
        ({**good, "X-Amz-Checksum-Blake3": CRC32}, b"12345", "InvalidRequest"),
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
    await server.cluster.nodes["n1"].services.access_keys.store(AnonymousRecord(grants={"own": ("write",)}))
    assert (await send(url, {"key": "new"}))[0] == 204
    # A browser without a file sends an empty name.
    assert "a field named 'key'" in (await send(url, {"key": "${filename}"}, b"", ""))[2]


async def test_the_case_of_field_names_does_not_matter(page) -> None:
    """Policy and form spell them differently. Values keep their case."""
    _, client = page
    conditions = [{"Cache-Control": "max-age=60"}, ["starts-with", "$X-Amz-Meta-Camera", "Z"]]
    fields = {"cache-control": "max-age=60", "x-amz-meta-camera": "Z6"}
    form = await client.generate_presigned_post("own", "Lake.JPG", Fields=fields, Conditions=conditions)
    sent = {name.upper(): value for name, value in form["fields"].items()}
    assert (await send(form["url"], sent | {"X-AMZ-META-CAMERA": "z6"}))[0] == 403
    assert (await send(form["url"], sent))[0] == 204
    stored = await client.head_object(Bucket="own", Key="Lake.JPG")
    assert (stored["CacheControl"], stored["Metadata"]) == ("max-age=60", {"camera": "Z6"})


async def test_the_field_named_file_is_the_file_and_ends_the_form(page) -> None:
    """Neither a filename on an earlier field nor a later field changes what is stored."""
    _, client = page
    form = await client.generate_presigned_post("own", "in/${filename}")
    data = FormData()
    for name, value in form["fields"].items():
        data.add_field(name, value, filename="blob")
    data.add_field("file", b"a picture", filename="cat.jpg")
    data.add_field("key", "in/dog.jpg")
    async with ClientSession() as session, session.post(form["url"], data=data) as found:
        assert found.status == 204, await found.text()
    assert [one["Key"] for one in (await client.list_objects_v2(Bucket="own"))["Contents"]] == ["in/cat.jpg"]
    assert (await client.get_object(Bucket="own", Key="in/cat.jpg"))["Body"] == b"a picture"


@pytest.mark.parametrize("size_bytes", [0, 5, 5 << 20])
async def test_content_md5_is_verified(page, size_bytes) -> None:
    _, client = page
    body = bytes(size_bytes)
    digest = base64.b64encode(hashlib.md5(body, usedforsecurity=False).digest()).decode()
    form = await client.generate_presigned_post("own", "a", Conditions=[["starts-with", "$Content-MD5", ""]])
    assert (await send(form["url"], form["fields"] | {"Content-MD5": digest}, body))[0] == 204
    for given, code in ((digest, "BadDigest"), ("no digest", "InvalidDigest")):
        status, _, text = await send(form["url"], form["fields"] | {"Content-MD5": given}, body + b"more")
        assert (status, f"<Code>{code}</Code>" in text) == (400, True)
    assert (await client.get_object(Bucket="own", Key="a"))["Body"] == body


def _policy(*conditions: Any, **changes: Any) -> str:
    document = {"expiration": SOON, "conditions": [{"key": "a"}, *conditions], **changes}
    return base64.b64encode(json.dumps(document).encode()).decode()


def _assert_malformed(policy: str) -> None:
    with pytest.raises(S3Error) as caught:
        FormPolicy.of(policy)
    assert caught.value.s3_code == "InvalidPolicyDocument"


@pytest.mark.parametrize("valid", [["eq", "$key", "a"], ["starts-with", "$key", "a"], ["content-length-range", 3, 8]])
def test_a_condition_has_an_operator_and_two_operands(valid: list[Any]) -> None:
    """Each element is left out, repeated, and replaced by a value of another JSON type."""
    assert FormPolicy.of(_policy(valid)) == FormPolicy.of(_policy([valid[0].upper(), *valid[1:]]))
    for place, element in enumerate(valid):
        for instead in ([], [element, element], [None], [True], [[element]]):
            _assert_malformed(_policy([*valid[:place], *instead, *valid[place + 1 :]]))
    for condition in (["ne", *valid[1:]], [valid[0], "key", valid[2]], [valid[0], -3, valid[2]]):
        _assert_malformed(_policy(condition))


@pytest.mark.parametrize("empty", [None, 0, "", [], {}], ids=repr)
def test_empty_values_are_no_condition_and_no_expiration(empty: Any) -> None:
    _assert_malformed(_policy(empty))
    _assert_malformed(_policy(expiration=empty))


def test_the_offset_of_an_expiration_is_applied() -> None:
    for time in ("08:00:01+00:00", "08:00:01.123456789+00:00", "13:30:01+05:30", "00:00:01-0800", "09:00:01+01"):
        assert FormPolicy.of(_policy(expiration=f"2027-01-15T{time}")).expires_unix_s == NOW_S + 1
    for offset in ("+24:00", "+00:60", "+1", "+00:00Z"):
        _assert_malformed(_policy(expiration=SOON.replace("Z", offset)))


def test_a_policy_is_json_in_base64_with_an_iso_8601_time() -> None:
    for policy in ("?", _policy()[:-4], _policy(conditions=None), _policy(expiration=SOON.replace("-01-", "-13-"))):
        _assert_malformed(policy)
    for place in range(len(SOON)):
        _assert_malformed(_policy(expiration=SOON[:place] + SOON[place + 1 :]))


@pytest.mark.parametrize(
    ("conditions", "fields", "is_allowed"),
    [
        ([], {}, True),
        ([], {"x-ignore-this": "1", "awsaccesskeyid": "2", "signature": "3", "policy": "4"}, True),
        ([], {"acl": "private"}, False),
        ([{"acl": "private"}], {}, False),
        ([["starts-with", "$acl", ""]], {}, True),
        ([{"x-amz-meta-note": ""}], {}, True),
        ([{"x-amz-meta-note": ""}], {"x-amz-meta-note": "a"}, False),
        ([["starts-with", "$acl", ""]], {"acl": ""}, True),
        ([["eq", "$acl", "private"]], {"acl": "privat"}, False),
        ([{"success_action_status": 201}], {"success_action_status": "201"}, True),
        ([["starts-with", "$Content-Type", "image/"]], {"content-type": "image/png, image/gif"}, True),
        ([["starts-with", "$Content-Type", "image/"]], {"content-type": "image/png,text/html"}, False),
    ],
)
def test_every_field_needs_a_condition_and_a_missing_one_is_empty(conditions, fields, is_allowed: bool) -> None:
    policy = FormPolicy.of(_policy(*conditions))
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
    policy = FormPolicy.of(_policy(["content-length-range", 1, 9], ["Content-Length-Range", "3", "20"]))
    assert (policy.smallest_bytes, policy.largest_bytes) == (3, 9)


async def test_leading_spaces_count_in_prefixes(page) -> None:
    _, client = page
    form = await client.generate_presigned_post("own", "in/${filename}")
    for key, status in ((" in/x", 403), ("\xa0in/x", 403), ("in/ x", 204)):
        assert (await send(form["url"], {**form["fields"], "key": key}))[0] == status


async def test_field_that_comes_twice_is_refused(page) -> None:
    _, client = page
    form = await client.generate_presigned_post("own", "signed")
    status, _, text = await send(form["url"], {"Key": "other", **form["fields"]})
    assert (status, "the field key twice" in text) == (400, True)
