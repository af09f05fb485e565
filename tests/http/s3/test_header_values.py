"""Header values are signed, accepted, stored and returned byte for byte."""

import re
from urllib.parse import quote

import pytest
import pytest_asyncio
from botocore.auth import S3SigV4Auth

from tests.support.s3.forms import send
from tests.support.s3.raw_requests import SIGNERS, Raw, signed
from tests.support.s3.servers import shared_server

pytestmark = [
    pytest.mark.asyncio(loop_scope="module"),
    pytest.mark.usefixtures("no_refusal_delay"),
]

FILE = {"Bucket": "own", "Key": "k"}
VALUES = [
    ("Content-Encoding", "application/octet-stream"),
    ("Content-Encoding", "gzip,br"),
    ("Content-Encoding", "GZIP ,,\tbr;q=1,"),
    ("Content-Encoding", "not-aws-chunked"),
    ("Content-Type", "text/plain;\tcharset=utf-8"),
    ("Cache-Control", "public, \t \tmax-age=1,   immutable"),
    ("Content-Disposition", 'attachment; filename="9.41\u202fAM.png"'),
    ("Content-Disposition", 'inline;\tfilename="a\xa0 \u3000b  à"'),
    ("x-amz-meta-a", "one\t two"),
]
each_value = pytest.mark.parametrize(("name", "value"), VALUES)


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def store(tmp_path_factory):
    async with shared_server(tmp_path_factory.mktemp("store")) as server:
        s3 = await server.client(rights={"own": ("admin",)}, signature_version="s3v4")
        await s3.create_bucket(Bucket="own")
        yield server.url, s3


async def taken(url, name):
    """Return a header of the file, and delete the file."""
    value = (await signed("v4", "GET", "/own/k").send(url)).value(name)
    await signed("v4", "DELETE", "/own/k").send(url)
    return value


def as_arguments(name, value):
    return {"Metadata": {"a": value}} if name == "x-amz-meta-a" else {name.replace("-", ""): value}


@each_value
async def test_boto3(store, name, value):
    url, s3 = store
    await s3.put_object(**FILE, **as_arguments(name, value))
    assert await taken(url, name) == value
    await s3.put_object(Bucket="own", Key="source")
    await s3.copy_object(**FILE, CopySource="own/source", MetadataDirective="REPLACE", **as_arguments(name, value))
    assert await taken(url, name) == value


@each_value
async def test_presigned_url_of_boto3(store, name, value):
    url, s3 = store
    link = await s3.generate_presigned_url("put_object", FILE | as_arguments(name, value))
    assert (await Raw.of("PUT", link, [(name, value)]).send(url)).status == 200
    assert await taken(url, name) == value


@each_value
async def test_form(store, name, value):
    url, s3 = store
    form = await s3.generate_presigned_post("own", "k", Fields={name: value}, Conditions=[{name: value}])
    assert (await send(form["url"], form["fields"]))[0] == 204
    assert await taken(url, name) == value


@each_value
@pytest.mark.parametrize("scheme", SIGNERS)
async def test_signers_of_botocore(store, scheme, name, value):
    """Without awscrt, boto3 uses these, to which Unicode spaces are white space too."""
    url, _ = store
    request = signed(scheme, "PUT", "/own/k", {name: value}).with_header(name, value)
    assert (await request.send(url)).status == 200
    assert await taken(url, name) == value


@pytest.mark.parametrize("run", [" +", "[ \t]+"])
async def test_signers_that_join_fewer_kinds_of_spaces(store, monkeypatch, run):
    url, value = store[0], "a \t b\u202f  c"
    monkeypatch.setattr(S3SigV4Auth, "_header_value", lambda _, text: re.sub(run, " ", text))
    assert (await signed("v4", "PUT", "/own/k", {"Expires": value}).send(url)).status == 200
    assert await taken(url, "Expires") == value


async def test_unicode_space_does_not_pass_for_a_space_in_the_name_of_a_file(store):
    url, s3 = store
    await s3.put_object(Bucket="own", Key="a\xa0b")
    request = signed("v4", "PUT", "/own/k", {"x-amz-copy-source": "own/a b"})
    assert (await request.with_header("x-amz-copy-source", "own/a\xa0b").send(url)).status == 403


@pytest.mark.parametrize("value", ["text/plain\xa0", "\u3000text/plain"])
async def test_value_in_a_query_keeps_unicode_spaces_at_its_ends(store, value):
    url = store[0]
    assert (await signed("v4-query", "PUT", f"/own/k?content-type={quote(value, safe='')}").send(url)).status == 200
    assert await taken(url, "Content-Type") == value


@pytest.mark.parametrize(
    ("sent", "stored"),
    [("gzip,br,aws-chunked", "gzip,br"), ("AWS-Chunked, a ,b", "a ,b"), ("a, aws-chunked, b", "a, b"),
     ("aws-chunked", None)],
)  # fmt: skip
async def test_only_aws_chunked_is_taken_out_of_the_content_encoding(store, sent, stored):
    url, s3 = store
    await s3.put_object(**FILE, ContentEncoding=sent)
    assert await taken(url, "Content-Encoding") == stored


async def test_listing_with_metadata_that_xml_cannot_hold(store):
    url, s3 = store
    await s3.put_object(**FILE, ContentLanguage="\uffff")
    listing = await signed("v4", "GET", "/own?list-type=2&metadata=true").send(url)
    assert b"<content-language>=?UTF-8?B?77+/?=</content-language>" in listing.body
    assert await taken(url, "Content-Language") == "\uffff"
