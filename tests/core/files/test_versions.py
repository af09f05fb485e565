"""What a version shows to clients, and which versions count as the same."""

import pytest
from blake3 import blake3
from msgspec.structs import replace

from dynafs.core.causality import Stamp
from dynafs.core.files import VersionKind
from dynafs.core.files.envelope import Envelope
from dynafs.core.files.version import EMPTY, MODIFIED_FIELD, TAGS_FIELD, checksum_field, etag_of
from tests.support.file_rules import MS, emptied, marker, plain_file, plain_tombstone, record_of, versioned

pytestmark = pytest.mark.everyday


def test_listings_show_files_and_delete_markers():
    for version, expected in [
        (plain_file(), {"is_file", "is_version"}),
        (plain_tombstone(), set()),
        (versioned("a", 1), {"is_file", "is_version", "has_history"}),
        (marker("m", 1), {"is_marker", "is_version", "has_history"}),
        (emptied(1), set()),
    ]:
        found = {name for name in ("is_file", "is_marker", "is_version", "has_history") if getattr(version, name)}
        assert found == expected


def test_date_is_that_of_the_last_write_of_contents():
    for version, expected in [
        (plain_file(time=9 * MS + 3), (9, 9 * MS)),
        (plain_file(time=9 * MS, metadata={MODIFIED_FIELD: "4"}), (4, 4 * MS)),
        (
            versioned("a", 2 * MS + 3, 7 * MS, stamp=Stamp(9 * MS, "n1"), metadata={MODIFIED_FIELD: "4"}),
            (2, 2 * MS + 3),
        ),
    ]:
        assert (version.modified_ms, version.number) == expected


def test_id_and_stamp_of_a_version_do_not_follow_the_changes_of_its_head():
    for version, expected in [
        (plain_file(time=255), ("", "00000000000000ff-n1")),
        (versioned("a", 1, 9, stamp=Stamp(255, "n1")), ("fffffffffffffffe" + "61" * 16, "0000000000000001-61616161")),
        (versioned("a", 1, is_null=True), ("null", "0000000000000001-61616161")),
    ]:
        assert (version.version_id, version.client_stamp) == expected


def test_fields_of_the_store_never_show_as_the_clients_metadata():
    headers = ["Cache-Control", "Content-Disposition", "Content-Language", "X-Dynafs-ETag-Digest", "X-Dynafs-Parts"]
    headers += [checksum_field(name) for name in ("crc32", "crc32c", "crc64nvme", "md5", "sha1", "sha256", "type")]
    hidden = [
        "X-Dynafs-Tags",
        "X-Dynafs-Acl",
        "X-Dynafs-Modified",
        "X-Dynafs-Sealed",
        "X-Amz-Website-Redirect-Location",
    ]
    version = plain_file(metadata=dict.fromkeys([*headers, *hidden, "mine"], "1"))
    assert version.user_metadata == {"mine": "1"}
    assert list(version.header_fields) == headers
    assert version.fields_in({"mine", "absent"}) == {"mine": "1"}


def test_stored_form_of_an_encrypted_file_has_the_size_of_its_blocks():
    plain = plain_file(size_bytes=10)
    assert plain.as_stored == plain
    assert replace(plain, envelope=Envelope(1, 1, parts=((1, 1, 10),))).as_stored == plain_file(size_bytes=38)


def test_siblings_are_one_file_only_if_readers_cannot_tell_them_apart():
    first = plain_file("a", 1, "n1", keeps_both=True)
    second = plain_file("b", 2, "n2", keeps_both=True, etag="a", metadata={MODIFIED_FIELD: "1"})
    assert record_of(first, second).files == (second,)
    for difference in ({"etag": "b"}, {"size_bytes": 1}, {"content_type": "a/b"}, {"metadata": {TAGS_FIELD: "{}"}}):
        other = replace(second, **difference)
        assert record_of(first, other).files == (other, first), difference
    assert first.contents != replace(first, kind=VersionKind.TOMBSTONE).contents


def test_record_without_a_file_has_no_files():
    assert record_of(plain_file()).files == (plain_file(),)
    assert record_of(plain_tombstone()).files == EMPTY.files == ()


def test_newest_version_decides_whether_siblings_stay():
    for keeps_both, count in ((True, 2), (False, 1)):
        newest = plain_file("b", 2, "n2", keeps_both=keeps_both)
        record = record_of(plain_file("a", 1, "n1", keeps_both=not keeps_both), newest)
        assert record.resolved().versions == record.versions[:count]
    assert EMPTY.resolved() == EMPTY


def test_etag_is_the_start_of_the_only_chunk_id_or_of_the_hash_of_all():
    first, second = b"\x01" * 32, b"\x02" * 32
    assert etag_of([first]) == "01" * 16
    assert etag_of([first, second]) == blake3(first + second).hexdigest(16)
