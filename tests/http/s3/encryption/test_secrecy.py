"""Neither contents nor keys reach a disk, a log, an error or an unprotected network."""

from base64 import b64encode
from hashlib import md5, sha256
from itertools import product
from urllib.parse import quote, urlencode

import pytest
from multidict import CIMultiDict

from dynafs.config import HttpSettings
from dynafs.http.access.proxies import is_confidential
from tests.support.encryption import MASTER_KEY_BYTES
from tests.support.s3.encryption import (
    KEY,
    KEY_HEADER,
    SSE_C,
    SSE_S3,
    begin,
    encrypting,
    headers_of,
    key_of,
    listed,
    post,
)
from tests.support.s3.raw_requests import signed


def spellings(secret):
    text = b64encode(secret).decode().rstrip("=")
    return [secret, *map(str.encode, (text, quote(text), quote(text, safe=""), secret.hex(), repr(secret)[2:-1]))]


async def write_in_every_way(s3, file, body, kind):
    source, checksum = {"CopySource": file, **key_of(kind, "CopySource")}, {"ChecksumAlgorithm": "SHA256"}
    await s3.put_object(**file, Body=body, IfNoneMatch="*", **checksum, **kind)
    await s3.copy_object(**file, **source, **checksum, **kind)
    await s3.copy_object(**file | {"Key": f"{file['Key']} copy"}, **source, **SSE_C)
    assert (await post(s3, file, body, headers_of(kind)))[0].ok
    for declared in ({}, checksum):
        upload = await begin(s3, file, **kind, **declared) | key_of(kind)
        part = await s3.upload_part_copy(**upload, **source, PartNumber=1)
        await s3.upload_part(**upload, **checksum, PartNumber=2, Body=body)
        await s3.complete_multipart_upload(**upload, **listed(part["CopyPartResult"]))
    assert (await s3.get_object(**file, **key_of(kind)))["Body"] == body


async def errors_with_keys(server, s3):
    """Return the responses to requests that have the key, and fail."""
    headers, query = headers_of(SSE_C), urlencode(headers_of(SSE_C))
    link = signed("v4-query", "GET", f"/own/missing?{query}")
    answers = [
        await request.send(server.url)
        for request in (
            link,
            link._replace(method="PUT"),
            link.with_query_text("customer-key=", "Customer%2d%4Bey="),
            link.with_header(KEY_HEADER, "other"),
            signed("v4", "GET", "/own/missing", headers)._replace(method="PUT"),
            signed("v2-query", "GET", "/own/missing", headers)._replace(method="PUT"),
            signed("v4-query", "PUT", f"/own/missing?{query.replace('x-amz-', 'x-amz-copy-source-')}"),
        )
    ]
    _, text = await post(s3, {"Bucket": "own", "Key": "form"}, b"", headers, {KEY_HEADER: "other"})
    return f"{answers} {text}".encode()


async def test_disks_logs_and_errors_have_no_contents_and_no_keys(make_cluster, events, rng):
    cluster, secrets, controls = make_cluster(), [KEY, MASTER_KEY_BYTES], []
    # The setting must not keep AES256 from encrypting.
    async with encrypting(cluster, has_encrypted_disks=True) as (server, s3):
        secrets.append(cluster.nodes["n1"].services.keyring.current()[1])
        await s3.create_bucket(Bucket="own")
        for number, (kind, size_bytes) in enumerate(product(({}, SSE_S3, SSE_C), (100, 200_000))):
            # Amid random bytes, so that compression does not hide it.
            marker, file = b64encode(rng.randbytes(18)), {"Bucket": "own", "Key": str(number)}
            body = rng.randbytes(size_bytes) + marker + rng.randbytes(100)
            await (write_in_every_way(s3, file, body, kind) if kind else s3.put_object(**file, Body=body))
            (secrets if kind else controls).append(marker)
            if kind is SSE_C:
                secrets += [md5(body).digest(), sha256(body).digest()]
        places = {"errors": await errors_with_keys(server, s3)}
    places |= {str(path): path.read_bytes().rstrip(b"\0") for path in cluster.path.rglob("*") if path.is_file()}
    places["log"] = str(events).encode()

    def having(text):
        return [name for name, data in places.items() if text in data]

    for control in (*controls, b"SignatureDoesNotMatch", b"Policy Condition", b"customer-key=...", b'"PostObject"'):
        assert having(control), control
    assert {text: found for secret in secrets for text in spellings(secret) if (found := having(text))} == {}


@pytest.mark.parametrize(("peer", "headers", "expected"), [
    ("::1", {}, True),
    ("::ffff:127.0.0.1", {}, True),
    ("127.0.0.1", {"X-Forwarded-Proto": "https"}, False),
    ("127.0.0.1", {"Forwarded": "for=192.0.2.2"}, False),
    ("192.0.2.1", {"X-Forwarded-Proto": "https"}, True),
    ("192.0.2.1", {"X-Forwarded-For": "127.0.0.1"}, False),
    ("192.0.2.2", {"X-Forwarded-Proto": "https"}, False),
    ("192.0.2.2", {}, False),
])  # fmt: skip
def test_who_may_send_a_key_to_a_node_without_tls(peer, headers, expected):
    assert is_confidential(HttpSettings(trusted_proxies=("192.0.2.1",)), peer, CIMultiDict(headers)) == expected


async def test_customer_keys_over_tls_need_no_master_key(start_s3):
    """With TLS, boto3 sends the checksum after the body."""
    s3 = await (await start_s3(has_tls=True, has_encrypted_disks=True)).client(rights={"own": ("admin",)})
    await s3.create_bucket(Bucket="own")
    for body in (b"", b"small", bytes(200_000)):
        put = await s3.put_object(Bucket="own", Key="k", Body=body, **SSE_C)
        found = await s3.get_object(Bucket="own", Key="k", **SSE_C)
        assert (found["Body"], found["ChecksumCRC32"]) == (body, put["ChecksumCRC32"])
        assert "ServerSideEncryption" not in put | found
