"""Bodies in chunks with signatures, and XML from strangers."""

import random

import pytest

from dynafs.errors import BodyIncomplete, NotSafe, RangeNotSatisfiable
from dynafs.http.s3.chunked import ChunkedDecoder, ChunkSigner
from dynafs.http.s3.documents import XmlRefused, document, parse
from dynafs.http.s3.errors import SignatureRefused, error_parts
from dynafs.http.s3.signature import Scope, signing_key

pytestmark = pytest.mark.everyday

#: The example of Amazon's documentation of signed chunks: 66,560 times "a", in three chunks.
SECRET, SCOPE = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY", Scope("20130524T000000Z", "20130524", "us-east-1")
SEED = "4f232c4386841ef735655705268965c44a0e4690baa4adea153f7db9fa80a0a9"
CHUNKS = [
    (65536, "ad80c730a21e5b8d04586a2213dd63b9a0e99e0e2307b0ade35a65485a288648"),
    (1024, "0055627c9e194cb4542bae2aa5492e3c1575bbb81b612b7d234b86a503ef5497"),
    (0, "b6c6ea8a5354eaf15b3cb7646744f4275b71ea724fed81ceb9323e279d449df9"),
]
BODY = b"".join(b"%x;chunk-signature=%s\r\n%s\r\n" % (size, mark.encode(), b"a" * size) for size, mark in CHUNKS)


def decoded(body: bytes, cuts: random.Random) -> bytes:
    """Return the contents of a body that arrives in pieces of any size."""
    decoder = ChunkedDecoder(ChunkSigner(signing_key(SECRET, SCOPE.date, SCOPE.region), SCOPE, SEED))
    found = bytearray()
    while body:
        size = cuts.choice((1, 2, 100, 70_000))
        for piece in decoder.feed(body[:size]):
            found += piece
        body = body[size:]
    decoder.finish()
    return bytes(found)


def test_signed_chunks(rng: random.Random) -> None:
    assert decoded(BODY, rng) == b"a" * 66_560


@pytest.mark.parametrize(
    ("body", "error"),
    [
        (BODY.replace(b"aaa\r\n400;", b"aab\r\n400;"), SignatureRefused),
        (BODY[: BODY.index(b"\r\n0;") + 2], BodyIncomplete),
        (BODY.replace(b"\r\n400;", b"x\r\n400;"), BodyIncomplete),
        (b"zz\r\n", BodyIncomplete),
        (b"1" * 5000, BodyIncomplete),
    ],
)
def test_damaged_chunks_are_refused(body: bytes, error: type[Exception], rng: random.Random) -> None:
    with pytest.raises(error):
        decoded(body, rng)


@pytest.mark.parametrize("number", range(len(CHUNKS)))
def test_each_chunk_needs_its_own_signature(number: int, rng: random.Random) -> None:
    signature = CHUNKS[number][1].encode()
    with pytest.raises(SignatureRefused):
        decoded(BODY.replace(signature, signature[::-1]), rng)
    with pytest.raises(BodyIncomplete):
        decoded(BODY.replace(b";chunk-signature=" + signature, b""), rng)


def test_trailers_come_with_and_without_a_last_empty_line() -> None:
    for end in (b"\r\n", b""):
        decoder = ChunkedDecoder(None)
        assert b"".join(decoder.feed(b"3\r\nabc\r\n0\r\nx-amz-checksum-crc32:NSRBwg==\r\n" + end)) == b"abc"
        assert decoder.finish() == {"x-amz-checksum-crc32": "NSRBwg=="}


def test_xml_keeps_names_and_refuses_entities() -> None:
    names = ["a&b", "<x>", 'q"', " space ", "ü\tz"]
    found = parse(document("Delete", {"Object": [{"Key": name} for name in names]}))
    assert [one.get("Key") for one in found.all("Object")] == names
    bomb = b'<!DOCTYPE x [<!ENTITY a "aaaa"><!ENTITY b "&a;&a;&a;">]><Delete>&b;</Delete>'
    for body in (bomb, b"", b"<a>", b"<a>" * 100, b"<a>" + b"<b/>" * 100_000 + b"</a>", b"<a></b>", b"\xff"):
        with pytest.raises(XmlRefused):
            parse(body)


def test_text_among_many_elements_is_read_in_one_pass() -> None:
    """A body of 4 MiB took minutes, in which the node served no one."""
    found = parse(b"<a>" + b"x" * 3_500_000 + b"<b/>y" * 99_000 + b"</a>")
    assert (len(found.text), len(found.children)) == (3_599_000, 99_000)


def test_client_retries_what_waits_for_a_node() -> None:
    """A bucket cannot be deleted while a node restarts; clients retry after 503, and some do not after 500."""
    status, fields, body = error_parts(NotSafe("deleting bucket photos", ["n3 is down"]))
    assert (status, fields["Retry-After"], b"<Code>ServiceUnavailable</Code>" in body) == (503, "1", True)


def test_client_that_reads_behind_the_end_learns_the_size() -> None:
    """Libraries that read a file in pieces go on from there, and read nothing of it if the size is missing."""
    status, fields, body = error_parts(RangeNotSatisfiable(5))
    assert (status, fields["Content-Range"], parse(body).get("ActualObjectSize")) == (416, "bytes */5", "5")
