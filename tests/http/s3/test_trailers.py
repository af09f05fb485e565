"""Trailers of aws-chunked bodies, with the line ends of different SDKs."""

import asyncio
from hashlib import sha256
from itertools import pairwise

import pytest

from dynafs.errors import DynafsError
from dynafs.http.s3.chunked import ChunkedDecoder, ChunkSigner
from dynafs.http.s3.errors import SignatureRefused
from dynafs.http.s3.signature import EMPTY_SHA256, Scope, sign
from tests.support.s3.raw_requests import Raw

TRAILER = "x-amz-checksum-crc32:NSRBwg=="
#: minio-go ends each trailer with LF, and then adds CRLF.
LINE_ENDS = ["\r\n", "\n", "\n\r\n"]


def trailers_of(body, signer=None):
    decoder = ChunkedDecoder(signer)
    for character in body:
        list(decoder.feed(character.encode()))
    return decoder.finish(needs_signature=True)


@pytest.mark.parametrize("end", LINE_ENDS)
def test_signed_trailers(end):
    scope = Scope("20260101T000000Z", "20260101", "here")
    last = sign(b"key", f"AWS4-HMAC-SHA256-PAYLOAD\n{scope.time}\n{scope}\nseed\n{EMPTY_SHA256}\n{EMPTY_SHA256}")
    digest = sha256(f"{TRAILER}\n".encode()).hexdigest()
    signature = sign(b"key", f"AWS4-HMAC-SHA256-TRAILER\n{scope.time}\n{scope}\n{last}\n{digest}")
    body = f"0;chunk-signature={last}\r\n{TRAILER}{end}x-amz-trailer-signature:{signature}\r\n\r\n"

    assert trailers_of(body, ChunkSigner(b"key", scope, "seed")) == {"x-amz-checksum-crc32": "NSRBwg=="}
    with pytest.raises(SignatureRefused):
        trailers_of(body.replace("NSRB", "AAAA"), ChunkSigner(b"key", scope, "seed"))


@pytest.mark.parametrize("rest", ["3\r\nabc\r\n", "\r\n" * 3000], ids=["chunk", "endless"])
def test_only_trailers_follow_the_last_chunk(rest):
    with pytest.raises(DynafsError):
        trailers_of(f"0\r\n{TRAILER}\r\n\r\n{rest}")


async def test_the_checksum_in_an_unsigned_trailer_is_verified(own):
    server, s3 = own
    await s3.put_bucket_acl(Bucket="own", ACL="public-read-write")
    headers = {
        "X-Amz-Content-Sha256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER",
        "X-Amz-Trailer": "x-amz-checksum-crc32",
        "X-Amz-Decoded-Content-Length": "3",
    }
    for end in LINE_ENDS:
        for data, status in (("abc", 200), ("abd", 400)):
            body = f"3\r\n{data}\r\n0\r\n{TRAILER}{end}\r\n".encode()
            assert (await Raw.of("PUT", f"{server.url}/own/k", headers.items(), body).send(server.url)).status == status
    assert (await s3.get_object(Bucket="own", Key="k"))["Body"] == b"abc"


async def test_what_boto3_sends_over_https_arrives_whole(start_s3, rng):
    """That is aws-chunked with a trailer, inside `Transfer-Encoding: chunked`."""
    s3 = await (await start_s3(has_tls=True)).client(rights={"own": ("admin",)})
    await s3.create_bucket(Bucket="own")
    data = rng.randbytes(rng.randrange(5 << 20, 9 << 20))
    for options in ({}, {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}):
        where = {"Bucket": "own", "Key": "k", **options}
        etag = (await s3.put_object(Body=data, **where))["ETag"]
        cuts = pairwise([0, *sorted(rng.sample(range(1, len(data)), 2)), len(data)])
        reads = [s3.get_object(Range=f"bytes={start}-{stop - 1}", IfMatch=etag, **where) for start, stop in cuts]
        is_equal = b"".join(one["Body"] for one in await asyncio.gather(*reads)) == data
        assert is_equal
