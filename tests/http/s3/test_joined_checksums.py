"""The full-object checksum of a multipart upload is that of all its bytes."""

import runpy
from base64 import b64encode

import pytest

from dynafs.http.s3 import checksums
from dynafs.http.s3.checksums import LINEAR, joined_checksum, new_checksum

pytestmark = pytest.mark.everyday


@pytest.mark.parametrize("algorithm", LINEAR)
def test_crcs_are_combined_without_the_extra(algorithm, rng, monkeypatch):
    def digest(data):
        checksum = new_checksum(algorithm)
        checksum.update(data)
        return checksum.digest()

    parts = [rng.randbytes(size) for size in (7, 5 << 20, 0, 1, rng.randrange(100_000))]
    digests, whole = [digest(one) for one in parts], b64encode(digest(b"".join(parts))).decode()
    monkeypatch.setattr("dynafs.http.s3.checksums.awscrt", None)

    assert joined_checksum(algorithm, digests, [len(one) for one in parts], "FULL_OBJECT") == whole


@pytest.mark.parametrize(("machine", "library"), [("x86_64", "zlib"), ("aarch64", "awscrt.checksums")])
def test_crc32_comes_from_the_library_that_is_faster_on_the_processor(monkeypatch, machine, library):
    pytest.importorskip("awscrt")
    monkeypatch.setattr("platform.machine", lambda: machine)
    checksum = runpy.run_path(checksums.__file__)["new_checksum"]("crc32")
    checksum.update(b"123456789")
    assert (checksum._function.__module__, checksum.digest().hex()) == (library, "cbf43926")
