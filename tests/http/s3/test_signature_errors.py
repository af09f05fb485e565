"""SignatureDoesNotMatch shows what the node has received, as botocore would have signed it, and no secret."""

from base64 import b64encode
from hashlib import sha256
from urllib.parse import quote
from xml.etree.ElementTree import fromstring

import pytest
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from tests.support.s3.raw_requests import SIGNERS, signed
from tests.support.s3.servers import DOMAIN, SECRET

pytestmark = pytest.mark.usefixtures("no_refusal_delay")


async def error_of(request, server):
    answer = await request.send(server.url)
    found = {one.tag: one.text for one in fromstring(answer.body)}
    assert (answer.status, found["Code"]) == (403, "SignatureDoesNotMatch")
    return found


async def test_error_shows_what_was_changed_on_the_way(own):
    server, _ = own
    headers = {"x-amz-meta-file_name": "a", "x-amz-meta-title": "</Code><b>&amp; ü"}
    for method in ("GET", "PUT"):  # the fast path, and the other
        sent = signed("v4", method, "/own/a//b?x-id=1", headers)
        arrived = sent.with_header("Host", "other").with_header("x-amz-meta-file_name")
        found = await error_of(arrived, server)
        seen = {name: value for name, value in arrived.headers if name != "Authorization"}
        reference = AWSRequest(method, "http://other/own/a//b?x-id=1", {**seen, "x-amz-meta-file_name": ""})
        reference.context["timestamp"] = seen["X-Amz-Date"]
        signer = S3SigV4Auth(Credentials("tester", SECRET), "s3", "eu-here-1")
        canonical = signer.canonical_request(reference)
        assert found["CanonicalRequest"] == canonical
        assert found["StringToSign"] == signer.string_to_sign(reference, canonical)
        assert bytes.fromhex(found["CanonicalRequestBytes"]).decode() == canonical
        assert found["AWSAccessKeyId"] == "tester"

    link = signed("v4-query", "GET", "/own/k")
    found = await error_of(link.with_header("Host", "other"), server)
    assert found["CanonicalRequest"].endswith("X-Amz-SignedHeaders=host\nhost:other\n\nhost\nUNSIGNED-PAYLOAD")
    assert found["StringToSign"].endswith(sha256(found["CanonicalRequest"].encode()).hexdigest())
    assert link.query[-1].removeprefix("X-Amz-Signature=") not in str(found)

    for scheme in ("v2", "v2-query"):
        found = await error_of(signed(scheme, "GET", "/own/k")._replace(path="/own/other"), server)
        assert found["StringToSign"].startswith("GET\n")
        assert found["StringToSign"].endswith("\n/own/other")


async def test_error_has_no_secret_and_is_xml_whatever_was_sent(own):
    server, _ = own
    secrets = {
        "x-amz-security-token": "TokenOfASession",
        "x-amz-server-side-encryption-customer-key": b64encode(b"k" * 32).decode(),
        "x-amz-copy-source-server-side-encryption-customer-key": b64encode(b"s" * 32).decode(),
    }
    foreign = {"Cookie": "session=OfTheConsole", "X-Gateway-Password": "AddedByAProxy"}
    in_query = "&".join(f"{name.title()}={quote(value, safe='')}" for name, value in secrets.items())
    requests = [signed(scheme, "GET", "/own/k", secrets | foreign) for scheme in ("v4", "v2")]
    requests += [signed(scheme, "GET", "/own/k").with_fields(in_query) for scheme in SIGNERS]
    for request in requests:
        found = await error_of(request._replace(path="/own/other"), server)
        exact = [bytes.fromhex(value).decode() for name, value in found.items() if name.endswith("Bytes")]
        text = "".join([*found.values(), *exact])
        assert "HIDDEN" in text
        if "CanonicalRequest" in found:
            # The hash of the real request would let anyone test guesses of a hidden value.
            assert found["StringToSign"].endswith(sha256(found["CanonicalRequest"].encode()).hexdigest())
        assert [one for one in (secrets | foreign).values() if one.rstrip("=") in text] == []

    found = await error_of(signed("v2", "GET", "/own/k").with_fields("versionId=%01%3C"), server)
    assert found["StringToSign"].endswith("?versionId=\ufffd<")
    assert found["StringToSignBytes"].endswith("01 3c")
    found = await error_of(signed("v4", "PUT", "/own/k").with_header("Host", f"{DOMAIN}\udcff"), server)
    assert f"host:{DOMAIN}\ufffd\n" in found["CanonicalRequest"]
