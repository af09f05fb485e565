"""The full-object checksum of a multipart upload is that of all its bytes."""

import runpy
from base64 import b64encode
from unittest.mock import Mock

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


@pytest.mark.parametrize(("machine", "uses_awscrt"), [("x86_64", False), ("aarch64", True)])
def test_crc32_comes_from_the_library_that_is_faster_on_the_processor(monkeypatch, machine, uses_awscrt):
    library = pytest.importorskip("awscrt.checksums")
    watched = Mock(wraps=library.crc32)
    monkeypatch.setattr(library, "crc32", watched)
    monkeypatch.setattr("platform.machine", lambda: machine)
    checksum = runpy.run_path(checksums.__file__)["new_checksum"]("crc32")
    checksum.update(b"123456789")
    assert (watched.called, checksum.digest().hex()) == (uses_awscrt, "cbf43926")
