"""Formats that the tests write by themselves: the layout `fs`, S2, and the erasure code."""

import fcntl
from itertools import combinations

import pytest

from dynafs.from_minio.volume import Unreadable, Volume
from dynafs.from_minio.volume.contents import read_whole
from dynafs.from_minio.volume.reed_solomon import shard_from
from dynafs.from_minio.volume.s2 import decompressed
from tools.stress.migration.old_formats import FsVolume

pytestmark = pytest.mark.everyday


def versions_in(drive):
    return {entry.path: entry.obstacle or entry.versions[0] for entry in Volume([drive]).entries("docs")}


def chunk(kind, body):
    return bytes([kind]) + (len(body) + 4).to_bytes(3, "little") + b"crc!" + body


def test_fs_has_objects_parts_folders_and_files_without_metadata(tmp_path):
    volume = FsVolume(tmp_path)
    etag = volume.put("docs/a/parts", b"first", b"second", time_s=5, meta={"X-Amz-Meta-Team": "web"})
    volume.copy_in("docs/copied.html", b"by hand")
    (tmp_path / "docs/empty").mkdir()
    found = versions_in(tmp_path)
    assert {path: read_whole(one) for path, one in found.items()} == {
        "docs/a/parts": b"firstsecond",
        "docs/copied.html": b"by hand",
        "docs/empty/": b"",
    }
    parts, copied = found["docs/a/parts"], found["docs/copied.html"]
    assert (parts.etag, parts.modified_ns, parts.headers["x-amz-meta-team"]) == (etag, 5 * 10**9, "web")
    assert (parts.has_digest, copied.has_digest, copied.headers["content-type"]) == (True, False, "text/html")


@pytest.mark.parametrize("parts", [[b"all in one"], [b"first", b"second"]])
def test_fs_names_a_changed_file(tmp_path, parts):
    FsVolume(tmp_path).put("docs/a", *parts)
    file = tmp_path / "docs/a"
    whole = file.read_bytes()
    for changed in (whole[:-1], whole + b"!", whole[:-1] + b"?"):
        file.write_bytes(changed)
        with pytest.raises(Unreadable, match="its contents"):
            read_whole(versions_in(tmp_path)["docs/a"])


def test_fs_is_refused_while_its_server_runs(tmp_path):
    FsVolume(tmp_path)
    with (tmp_path / ".minio.sys/format.json").open() as file:
        fcntl.flock(file, fcntl.LOCK_SH)
        with pytest.raises(Unreadable, match="still running"):
            Volume([tmp_path])
    assert Volume([tmp_path]).buckets() == []


@pytest.mark.parametrize(
    ("field", "value", "words"),
    [
        ("Server-Side-Encryption-Sealed-Key", "a2V5", "encrypted"),
        ("transition-status", "complete", "remote tier"),
        ("compression", "brotli", "unknown format"),
    ],
)
def test_contents_that_only_minio_can_read_are_named(tmp_path, field, value, words):
    FsVolume(tmp_path).put("docs/a", b"bytes", meta={f"X-Minio-Internal-{field}": value})
    with pytest.raises(Unreadable, match=words):
        read_whole(versions_in(tmp_path)["docs/a"])


@pytest.mark.parametrize(
    ("repeat", "length"),
    [(b"\x09\0", 6), (b"\x15\0\x02", 10), (b"\x19\0\x01\x01", 517), (b"\x1d\0\x02\0\0", 65_542)],
)
def test_s2_repeats_the_previous_offset(repeat, length):
    size = 3 + 4 + length
    varint = bytes([size & 127 | 128, size >> 7 & 127 | 128, size >> 14])
    stream = chunk(0xFF, b"") + chunk(0, varint + b"\x08abc" + b"\x01\x03" + repeat) + chunk(1, b"!")
    assert b"".join(decompressed([stream[:9], stream[9:]])) == (b"abc" * size)[:size] + b"!"


def test_s2_refuses_or_bounds_any_bytes(rng, effort):
    for _ in range(300 * effort):
        try:
            blocks = list(decompressed([chunk(rng.choice([0, 0, 2]), b"\x20\x08abc" + rng.randbytes(8))]))
        except Unreadable:
            continue
        assert [len(one) for one in blocks] == [32]


def test_any_shards_give_all_others(rng):
    data = {number: rng.randbytes(50) for number in range(3)}
    shards = {number: shard_from(data, number) for number in range(5)}
    for numbers in combinations(shards, 3):
        assert {one: shard_from({number: shards[number] for number in numbers}, one) for one in shards} == shards
