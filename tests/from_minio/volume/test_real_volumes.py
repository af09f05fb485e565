"""The reader, on volumes of the real MinIO: whole ones, and damaged ones."""

import hashlib
import shutil
from contextlib import contextmanager

import pytest

from dynafs.from_minio.volume import Unreadable, Volume
from dynafs.from_minio.volume.contents import read_whole
from dynafs.from_minio.volume.settings import bucket_settings
from tests.support.minio_volumes import copied_volume, flip
from tools.stress.migration.old_formats import CONTAINERS, rewrite_containers

pytestmark = pytest.mark.xdist_group("minio-volumes")

ONE, FOUR = "compressed", "four drives, compressed"
LARGE = "plain/sizes/1048577.bin"
#: Of each kind: inline, in a part file, compressed in both, and with a history.
SAMPLES = ("plain/sizes/31.bin", "plain/sizes/200000.bin", "plain/sizes/small.txt", "versions/restored")


def contents(drives, path):
    """Return {version id: its contents, None for a marker, or why it cannot be read}; the id "" is the whole object."""
    found = {}
    for entry in (one for one in Volume(drives).entries(path) if one.path == path):
        found |= {"": entry.obstacle} if entry.obstacle else {}
        for version in entry.versions:
            try:
                found[version.id] = None if version.is_marker and not version.obstacle else read_whole(version)
            except Unreadable as error:
                found[version.id] = str(error)
    return found


@contextmanager
def damaged(path, rng):
    """Cut a file short, or flip one of its bits, during the block."""
    whole = path.read_bytes()
    if rng.random() < 0.3:
        path.write_bytes(whole[: rng.randrange(len(whole))])
    else:
        flip(path, rng.randrange(len(whole)), 1 << rng.randrange(8))
    yield
    path.write_bytes(whole)


def files_in(folder):
    return sorted(path for path in folder.rglob("*") if path.is_file())


@pytest.fixture
def one(tmp_path_factory, tmp_path):
    return copied_volume(tmp_path_factory, ONE, tmp_path)[0]


@pytest.fixture
def four(tmp_path_factory, tmp_path):
    return copied_volume(tmp_path_factory, FOUR, tmp_path)[0]


@pytest.mark.parametrize(("case", "kept"), [(ONE, [0]), (FOUR, [3, 1, 0, 2]), (FOUR, [1, 3]), (FOUR, [0, 2])])
def test_any_sufficient_drives_in_any_order_give_what_minio_serves(tmp_path_factory, tmp_path, case, kept):
    drives, answers = copied_volume(tmp_path_factory, case, tmp_path)
    objects = {path: listed for path, listed in answers.items() if "/" in path}
    assert len(objects) > 20
    for path, listed in objects.items():
        stored = path if not path.endswith("/") else path[:-1] + "__XLDIR__"
        (entry,) = (one for one in Volume([drives[place] for place in kept]).entries(stored) if one.path == path)
        found = {
            one.id: None if one.is_marker else hashlib.sha256(read_whole(one)).hexdigest() for one in entry.versions
        }
        assert found == {one["VersionId"]: one["ETag"] and one["by id"]["sha256"] for one in listed}, path


@pytest.mark.parametrize("minor", [3, *CONTAINERS])
def test_damage_on_the_only_drive_is_named_and_gives_no_wrong_byte(one, rng, effort, minor):
    if minor in CONTAINERS:
        rewrite_containers(one[0], minor)
    for path in SAMPLES:
        whole = contents(one, path)
        refusals = 0
        for _ in range(15 * effort):
            with damaged(rng.choice(files_in(one[0] / path)), rng):
                found = contents(one, path)
            assert {value for value in found.values() if isinstance(value, bytes)} <= set(whole.values())
            is_refused = any(isinstance(value, str) and value for value in found.values())
            refusals += is_refused
            # Without a checksum, a flipped bit can change an id unnoticed. The contents are right all the same.
            assert is_refused or (found == whole if minor > 1 else len(found) == len(whole))
        assert refusals


def test_damage_on_one_of_four_drives_changes_nothing(four, rng, effort):
    for path in (*SAMPLES, LARGE):
        whole = contents(four, path)
        assert not any(isinstance(value, str) for value in whole.values())
        for _ in range(10 * effort):
            with damaged(rng.choice(files_in(rng.choice(four) / path)), rng):
                assert contents(four, path) == whole


def test_hashes_find_the_intact_shards_when_no_spare_one_is_left(four):
    path = LARGE
    whole = contents(four, path)
    parts = [next((drive / path).glob("*/part.1")) for drive in four]
    for part in parts[:2]:
        flip(part, 1000)
    assert contents(four, path) == whole
    flip(parts[2], 1000)
    assert "only 1 of the 2 shards" in contents(four, path)["null"]


@pytest.mark.parametrize("path", [LARGE, "plain/parts/sums.bin"])
def test_equal_damage_on_all_drives_is_refused_although_parity_agrees(four, path):
    for drive in four:
        flip(next((drive / path).glob("*/part.1")), 1000)
    assert "only 0 of the 2 shards" in contents(four, path)["null"]


def test_shards_on_the_wrong_drives_are_refused_although_their_hashes_match(four):
    for path in (LARGE, "plain/parts/sums.bin"):
        parts = [next((drive / path).glob("*/part.1")) for drive in four]
        shards = [part.read_bytes() for part in parts]
        for part, shard in zip(parts, [*shards[1:], shards[0]], strict=True):
            part.write_bytes(shard)
        assert isinstance(contents(four, path)["null"], str)


def test_damaged_files_of_minio_itself_are_named(one, rng, effort):
    whole = bucket_settings(Volume(one), "plain")
    for file in (one[0] / ".minio.sys/format.json", one[0] / ".minio.sys/buckets/plain/.metadata.bin/xl.meta"):
        messages = []
        for _ in range(15 * effort):
            with damaged(file, rng):
                try:
                    assert bucket_settings(Volume(one), "plain") == whole
                except Unreadable as error:
                    messages.append(str(error))
        assert messages
        assert all(".minio.sys/" in message for message in messages)


def test_object_of_a_stale_drive_is_deleted_unless_too_many_others_are_missing(four):
    path = "plain/sizes/31.bin"
    for drive in four[1:]:
        shutil.rmtree(drive / path)
    assert contents(four, path) == contents(four[:3], path) == {}
    assert "may be lost" in contents(four[:2], path)["null"]


def test_too_few_drives_and_drives_of_two_servers_are_named(four, tmp_path_factory, tmp_path):
    assert list(Volume(four[:2]).gaps()) == []
    assert "3 of the 4 drives" in next(Volume(four[:1]).gaps())
    other = copied_volume(tmp_path_factory, ONE, tmp_path / "other")[0]
    with pytest.raises(Unreadable, match="different MinIO servers"):
        Volume([*four, *other])
    shutil.copytree(four[0] / ".minio.sys", tmp_path / "copy/.minio.sys")
    with pytest.raises(Unreadable, match="the same drive"):
        Volume([*four, tmp_path / "copy"])


def test_missing_pool_is_named(tmp_path_factory, tmp_path):
    drives = copied_volume(tmp_path_factory, "two pools", tmp_path)[0]
    assert list(Volume(drives).gaps()) == []
    for pool in (drives[:2], drives[2:]):
        assert "the drives are those of 1 of them" in next(Volume(pool).gaps())
