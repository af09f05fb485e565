"""Versions whose ETag is not the MD5 of what MinIO's metadata calls their contents."""

import os

import pytest

from dynafs.from_minio.volume import Checksum, Unreadable, Volume
from dynafs.from_minio.volume.checksums import checksum_in
from dynafs.from_minio.volume.contents import OnlyEtagDiffers, read_whole
from tests.support.xl_volumes import COMPRESSED, XlVolume, md5, s2
from tools.stress.migration.old_formats import FsVolume

pytestmark = pytest.mark.everyday
KEY = "docs/key"
IN_2019 = 1_570_000_000


@pytest.fixture
def xl(tmp_path):
    return XlVolume(tmp_path)


@pytest.fixture
def fs(tmp_path):
    return FsVolume(tmp_path)


def version_in(*drives):
    return next(Volume(drives).entries("docs")).versions[0]


@pytest.mark.parametrize("parts", [[b"whole"], [b"first", b"second"]])
def test_etag_may_cover_the_compressed_parts(xl, parts):
    packed = {"system": COMPRESSED, "PartASizes": [*map(len, parts)]}
    xl.put(KEY, *map(s2, parts), **packed)
    assert read_whole(version_in(*xl.drives)) == b"".join(parts)
    xl.put(KEY, *map(s2, parts), headers={"etag": "0" * 32 + "-2" * len(parts[1:])}, **packed)
    with pytest.raises(OnlyEtagDiffers):
        read_whole(version_in(*xl.drives))


@pytest.mark.parametrize("is_etag_random", [False, True])
@pytest.mark.parametrize(("stored", "system"), [(s2(b"plain"), None), (b"plain", COMPRESSED)])
def test_contents_with_the_wrong_mark_of_compression_are_restored(xl, stored, system, is_etag_random):
    xl.put(KEY, stored, system=system, headers={"etag": "0" * 32 if is_etag_random else md5(b"plain")}, PartASizes=[5])
    version = version_in(*xl.drives)._replace(is_etag_random=is_etag_random)
    assert (read_whole(version), version.size_bytes, "copy onto itself" in version.notes[0]) == (b"plain", 5, True)


@pytest.mark.parametrize(("stored", "sizes"), [(s2(b"own"), [len(s2(b"own"))]), (s2(b"own"), [0]), (b"plain", [1])])
def test_object_that_only_resembles_a_compressed_one_stays_as_it_is(xl, stored, sizes):
    xl.put(KEY, stored, PartASizes=sizes)
    assert (read_whole(version_in(*xl.drives)), version_in(*xl.drives).notes) == (stored, ())


def test_no_variable_takes_compressed_bytes_for_the_contents(xl):
    xl.put(KEY, s2(b"plain"), headers={"etag": md5(b"plain")})
    with pytest.raises(Unreadable, match="upload it again"):
        read_whole(version_in(*xl.drives)._replace(is_etag_random=True))
    xl.put(KEY, s2(b"own"), headers={"etag": "00000000000040008000000000000000"})
    assert read_whole(version_in(*xl.drives)) == s2(b"own")


def test_checksum_keeps_its_count_of_parts_unless_it_covers_the_full_object():
    assert checksum_in(b"\x48abcd\2") == Checksum("crc32", b"abcd", 2, [])
    assert checksum_in(b"\xc8\4abcd\2") == Checksum("crc32", b"abcd", 0, [])
    assert checksum_in(b"\xc0\2abcdefgh\2") == Checksum("crc64nvme", b"abcdefgh", 0, [])


def test_fs_multipart_upload_of_2019_may_have_a_random_etag(fs):
    fs.put(KEY, b"a", b"b", time_s=IN_2019, meta={"etag": "0" * 32 + "-2"})
    assert read_whole(version_in(fs.drive)) == b"ab"
    for parts, time_s in (([b"a", b"b"], 1_600_000_000), ([b"ab"], IN_2019)):
        fs.put(KEY, *parts, time_s=time_s, meta={"etag": "0" * 32 + "-2" * len(parts[1:])})
        with pytest.raises(OnlyEtagDiffers):
            read_whole(version_in(fs.drive))
        assert read_whole(version_in(fs.drive)._replace(is_etag_random=True)) == b"ab"


def test_fs_etag_may_cover_the_compressed_bytes(fs):
    meta = {"X-Minio-Internal-compression": "golang/snappy/LZ77", "X-Minio-Internal-actual-size": "5"}
    fs.put(KEY, s2(b"plain"), meta=meta)
    assert read_whole(version_in(fs.drive)) == b"plain"


@pytest.mark.parametrize("parts", [[b"whole"], [b"first", b"second"]])
def test_fs_file_that_was_edited_in_place_is_served_as_it_is(fs, parts):
    etag = fs.put(KEY, *parts)
    os.utime(fs.drive / ".minio.sys/buckets" / KEY / "fs.json", (IN_2019, IN_2019))
    (fs.drive / KEY).write_bytes(b"edited")
    assert (read_whole(version_in(fs.drive)), version_in(fs.drive).etag) == (b"edited", etag)


def test_fs_json_that_is_empty_or_broken_counts_as_none_unless_it_has_marks(fs):
    fs.put(KEY, b"body")
    file = fs.drive / ".minio.sys/buckets" / KEY / "fs.json"
    for text in ("", '{"meta": {"et'):
        file.write_text(text)
        version = version_in(fs.drive)
        assert (read_whole(version), version.has_digest, "fs.json is damaged" in version.notes[0]) == (
            b"body",
            False,
            True,
        )
    file.write_text('{"meta": {"X-Minio-Internal-Server-Side')
    assert "may be compressed or encrypted" in next(Volume([fs.drive]).entries("docs")).obstacle
