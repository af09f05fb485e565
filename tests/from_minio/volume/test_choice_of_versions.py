"""Which versions exist when drives disagree, and that every version and file is accounted for."""

import os
import shutil
from collections import Counter
from uuid import UUID, uuid4

import pytest

from dynafs.from_minio.volume import Entry, Stray, Volume
from dynafs.from_minio.volume.contents import read_whole
from dynafs.from_minio.volume.model import Omission
from dynafs.from_minio.volume.plain_walk import files_below
from tests.support.xl_volumes import COMPRESSED, TIME_S, A, B, C, XlVolume, files_in_buckets, s2, versions_on
from tools.stress.migration.old_formats import CONTAINERS, rewrite_containers

KEY = "docs/key"
STALE, REPLACED, DELETED = Omission
PURGED = {"x-minio-internal-purgestatus": b"arn=PENDING;"}


@pytest.fixture
def four(tmp_path):
    return XlVolume(tmp_path)


def entry(drives) -> Entry:
    (found,) = (one for one in Volume(drives).contents("docs") if isinstance(one, Entry))
    return found


def outcome(drives):
    """Return the contents of each version, oldest first, or "refused"; and {id: why it is left out}."""
    found = entry(drives)
    shown = ["refused" if one.obstacle else None if one.is_marker else read_whole(one) for one in found.versions]
    return shown, {one.id: one.why for one in found.left_out}


def notes(drives):
    return [" ".join(one.notes) for one in entry(drives).versions]


@pytest.mark.parametrize("minor", [3, *CONTAINERS])
def test_of_equal_times_the_later_arrival_is_current_whatever_the_ids(four, minor):
    for version, body in ((B, b"first"), (C, b"second"), (A, b"third")):
        four.put(KEY, body, id=version)
    four.put(KEY, b"older date", id="null", time_s=TIME_S - 1)
    four.put(KEY, id=str(UUID(int=1)))
    for drive in four.drives if minor in CONTAINERS else ():
        rewrite_containers(drive, minor)
    assert outcome(four.drives) == ([b"older date", b"first", b"second", b"third", None], {})
    assert not any(notes(four.drives))


@pytest.mark.parametrize("healed", range(4))
def test_drive_with_another_order_of_equal_times_is_outvoted(four, healed):
    four.put(KEY, b"first", id=B)
    four.put(KEY, b"second", id=A)
    four.put(KEY, b"first", id=B, on=[healed])
    assert outcome(four.drives) == ([b"first", b"second"], {})


def test_drive_that_has_missed_the_first_of_equal_times_does_not_turn_them_round(four):
    four.put(KEY, b"first", id=B, on=[1, 2, 3])
    four.put(KEY, b"second", id=A, on=[0, 1, 2])
    assert (outcome(four.drives), notes(four.drives)) == (([b"first", b"second"], {}), ["", ""])


def test_stale_version_does_not_upset_the_order_of_equal_times(four):
    four.put(KEY, b"first", id=B, on=[1, 2, 3])
    four.put(KEY, b"second", id=A)
    four.put(KEY, b"stale", id=C, on=[0])
    assert (outcome(four.drives), notes(four.drives)) == (([b"first", b"second"], {C: STALE}), ["", ""])


def test_order_on_which_the_drives_are_split_is_noted(four):
    four.put(KEY, b"oldest", id=C, time_s=1)
    four.put(KEY, b"first", id=B)
    four.put(KEY, b"second", id=A)
    four.put(KEY, b"first", id=B, on=[0, 1])
    assert ["check the order" in one for one in notes(four.drives)] == [False, False, True]


def test_spellings_of_a_header_in_another_order_on_each_drive_are_one_version(tmp_path):
    volume = XlVolume(tmp_path, parity=1)
    fields = [("Content-Type", "image/png"), ("content-type", "application/octet-stream")]
    fields += [("X-Amz-Object-Lock-Legal-Hold", "ON"), ("x-amz-object-lock-legal-hold", "OFF")]
    volume.put(KEY, b"body", on=[0, 1], headers=dict(fields))
    volume.put(KEY, b"body", on=[2, 3], headers=dict(fields[::-1]))
    assert (outcome(volume.drives), notes(volume.drives)) == (([b"body"], {}), [""])
    headers = entry(volume.drives).versions[0].headers
    assert (headers["content-type"], headers["x-amz-object-lock-legal-hold"]) == ("image/png", "OFF")


def test_each_drive_reads_its_own_folder_of_parts(tmp_path):
    volume = XlVolume(tmp_path, parity=1)
    volume.put(KEY, b"old", id=A, time_s=1)
    for place in range(4):
        volume.put(KEY, b"current", id=B, on=[place])
    assert outcome(volume.drives) == ([b"old", b"current"], {})


@pytest.mark.parametrize("places", [(0, 1, 2, 3), (3, 2, 1, 0)])
def test_each_header_has_the_value_of_most_drives(tmp_path, places):
    volume = XlVolume(tmp_path, parity=1)
    tags, hold = {"X-Amz-Tagging": "a=new"}, {"x-amz-object-lock-legal-hold": "OFF"}
    stale = [tags | {"x-amz-object-lock-legal-hold": "ON"}, hold | {"X-Amz-Tagging": "a=old", "x-amz-meta-a": "b"}]
    for place, headers in zip(places, [*stale, tags | hold, tags | hold], strict=True):
        volume.put(KEY, b"body", on=[place], headers=headers)
    (version,) = entry(volume.drives).versions
    assert (read_whole(version), version.notes) == (b"body", ())
    assert version.headers == {"etag": version.etag, "x-amz-tagging": "a=new", **hold}


@pytest.mark.parametrize("places", [([0, 1], [2, 3]), ([2, 3], [0, 1])])
def test_tie_takes_the_stricter_lock_and_says_so(four, places):
    lock = "x-amz-object-lock-"
    strict = {f"{lock}mode": "COMPLIANCE", f"{lock}retain-until-date": "2040", f"{lock}legal-hold": "ON"}
    four.put(KEY, b"body", on=places[0], headers=strict)
    four.put(KEY, b"body", on=places[1], headers={f"{lock}mode": "GOVERNANCE", f"{lock}retain-until-date": "2030"})
    (version,) = entry(four.drives).versions
    assert version.headers == strict | {"etag": version.etag}
    assert [all(name in " ".join(version.notes) for name in strict), len(version.notes)] == [True, 3]


@pytest.mark.parametrize(
    ("size", "parity", "having", "missing", "expected"),
    [
        (4, 2, 2, 2, "exists"),
        (4, 2, 1, 1, "stale"),
        (4, 2, 1, 2, "refused"),
        (4, 1, 3, 1, "exists"),
        (4, 1, 2, 0, "stale"),
        (4, 1, 2, 1, "refused"),
        (5, 2, 2, 0, "stale"),
        (5, 2, 2, 1, "refused"),
        (5, 1, 3, 0, "stale"),
        (6, 2, 3, 0, "stale"),
        (6, 2, 3, 1, "refused"),
    ],
)
@pytest.mark.parametrize("how", ["missing", "healing", "damaged"])
def test_version_is_stale_only_if_enough_sound_drives_lack_it(tmp_path, size, parity, having, missing, expected, how):
    volume = XlVolume(tmp_path, size, parity)
    volume.put(KEY, b"body", id=A, on=range(missing, missing + having))
    for place in range(missing):
        if how == "healing":
            volume.heal(place, Finished=False)
        elif how == "damaged":
            volume.put(KEY, b"body", on=[place])
            (volume.drives[place] / KEY / "xl.meta").write_bytes(b"")
    drives = volume.drives[missing:] if how == "missing" else volume.drives
    assert (
        outcome(drives)
        == {"exists": ([b"body"], {}), "stale": ([], {A: STALE}), "refused": (["refused"], {})}[expected]
    )
    assert entry(drives).stamps == [(A, TIME_S * 10**9)]


@pytest.mark.parametrize(
    ("size", "having", "missing", "expected"),
    [
        (4, 2, 0, [None]),
        (4, 1, 1, []),
        (4, 1, 2, ["refused"]),
        (5, 3, 0, [None]),
        (5, 2, 0, []),
        (5, 2, 1, ["refused"]),
    ],
)
def test_marker_exists_on_half_of_the_drives(tmp_path, size, having, missing, expected):
    volume = XlVolume(tmp_path, size)
    volume.put(KEY, id=A, on=range(having))
    assert outcome(volume.drives[: size - missing]) == (expected, {} if expected else {A: STALE})


def test_drive_that_has_finished_healing_is_sound_and_one_whose_file_is_damaged_is_not(four):
    four.put(KEY, b"deleted", on=[0])
    for place in (1, 2):
        four.heal(place, Finished=True)
    assert outcome(four.drives) == ([], {"null": STALE})
    four.heal(1)
    (four.drives[2] / ".minio.sys/buckets/.healing.bin").write_bytes(b"\xc1")
    assert (outcome(four.drives), [*Volume(four.drives).gaps()]) == ((["refused"], {}), [])
    four.heal(3)
    assert "3 of the 4 drives" in next(Volume(four.drives).gaps())


@pytest.mark.parametrize("second", [{"time_s": TIME_S + 1}, {}])
def test_drives_that_only_disagree_are_no_evidence(tmp_path, second):
    volume = XlVolume(tmp_path, parity=1)
    volume.put(KEY, b"first")
    volume.put(KEY, b"other", on=[2, 3], **second)
    assert outcome(volume.drives)[0] == ["refused"]
    assert "only 2 of its 4 drives" in entry(volume.drives).versions[0].obstacle


@pytest.mark.parametrize("stale_s", [TIME_S - 1, TIME_S, TIME_S + 1])
@pytest.mark.parametrize("place", [0, 3])
def test_stale_drive_with_other_contents_is_outvoted(four, stale_s, place):
    four.put(KEY, b"fresh")
    four.put(KEY, b"stale", time_s=stale_s, on=[place])
    assert outcome(four.drives) == ([b"fresh"], {} if stale_s == TIME_S else {"null": STALE})


@pytest.mark.parametrize(
    "field",
    [{"EcM": 1, "EcN": 3}, {"EcBSize": 2}, {"EcDist": [2, 1, 3, 4]}, {"PartNums": [2]}, {"PartSizes": [1], "Size": 1}],
)
def test_drive_with_a_damaged_field_does_not_decide_the_coding(four, field):
    four.put(KEY, b"contents")
    four.put(KEY, b"contents", on=[0], **field)
    assert outcome(four.drives) == ([b"contents"], {})


def test_newer_of_two_readable_versions_with_one_id_has_replaced_the_other(four):
    four.put(KEY, b"newer", on=[0, 1])
    four.put(KEY, b"older", time_s=1, on=[2, 3])
    assert outcome(four.drives) == ([b"newer"], {"null": REPLACED})
    four.put(KEY, b"rival", on=[2, 3])
    assert "two different contents" in entry(four.drives).versions[0].obstacle
    four.put(KEY, on=[2, 3])
    assert outcome(four.drives) == (["refused"], {})


def test_older_version_does_not_stand_in_for_a_newer_one_that_may_be_lost(tmp_path):
    first, second = XlVolume(tmp_path), XlVolume(tmp_path, name="e")
    first.put(KEY, b"older", time_s=1)
    second.put(KEY, b"newer", on=[0])
    assert outcome(first.drives + second.drives[:2]) == (["refused"], {"null": REPLACED})
    assert outcome(first.drives + second.drives) == ([b"older"], {"null": STALE})


@pytest.mark.parametrize("names", ["de", "ed"])
def test_version_that_a_decommission_has_half_moved_counts_once(tmp_path, names):
    old, new = XlVolume(tmp_path, 2, 1, name=names[0]), XlVolume(tmp_path, 8, 4, name=names[1])
    old.put(KEY, b"moving")
    new.put(KEY, b"other", on=range(3))
    assert outcome(old.drives + new.drives[:5]) == ([b"moving"], {})
    packed = {"system": COMPRESSED, "PartASizes": [1, 1]}
    old.put(KEY, s2(b"a"), s2(b"b"), headers={"etag": "96e024ba2074fe77e8e965ba43a704be-2"}, **packed)
    new.put(KEY, s2(b"a"), s2(b"b"), **packed)
    assert outcome(old.drives + new.drives) == ([b"ab"], {})
    new.put(KEY, s2(b"a"), s2(b"bc"), **packed)
    assert outcome(old.drives + new.drives) == (["refused"], {})


@pytest.mark.parametrize(("parts", "system"), [([b"a", b"b"], None), ([b"a"], COMPRESSED)])
def test_other_etag_in_another_pool_is_other_contents(tmp_path, parts, system):
    old, new = XlVolume(tmp_path), XlVolume(tmp_path, name="e")
    old.put(KEY, *parts, system=system)
    new.put(KEY, *map(bytes.upper, parts), system=system)
    assert outcome(old.drives + new.drives) == (["refused"], {})


@pytest.mark.parametrize("system", [PURGED, {"purgestatus": b"PENDING"}, {"x-minio-internal-free-version": b""}])
def test_pending_delete_is_carried_out_and_the_uncovered_version_is_noted(four, system):
    four.put(KEY, b"oldest", id=C, time_s=1)
    four.put(KEY, b"hidden", id=A, time_s=2)
    four.put(KEY, id=B, system=system, on=[1, 2, 3])
    four.put(KEY, id=B, on=[0])
    assert outcome(four.drives) == ([b"oldest", b"hidden"], {B: DELETED})
    assert ["pending delete" in one for one in notes(four.drives)] == [False, True]
    four.put(KEY, b"newest")
    assert not any(notes(four.drives))


def test_delete_that_only_half_of_the_drives_have_begun_keeps_the_version(four):
    four.put(KEY, b"kept", system={"x-minio-internal-purgestatus": b""})
    four.put(KEY, b"kept", system=PURGED, on=[0, 1])
    four.put(KEY, b"stale", id=A, time_s=TIME_S + 1, on=[0])
    assert (outcome(four.drives), notes(four.drives)) == (([b"kept"], {A: STALE}), [""])


def test_object_is_refused_when_a_write_may_be_on_no_readable_drive(four):
    four.put(KEY, b"body", id=A)
    four.put(KEY, b"second", id=B, on=[0, 1, 2])
    for drive in four.drives[:3]:
        assert not entry(four.drives).obstacle
        (drive / KEY / "xl.meta").write_bytes(b"XL2 ")
    found = entry(four.drives)
    assert ("is damaged" in found.obstacle, [one.obstacle for one in found.versions]) == (True, [found.obstacle])
    assert sorted(found.unread) == [f"{drive}/{KEY}/xl.meta" for drive in four.drives[:3]]
    assert len(found.files) == len(files_in_buckets(four.drives))


def test_object_that_most_drives_still_have_as_xl_json_is_refused_with_its_parts(four):
    four.put(KEY, b"converted", on=[0])
    for drive in four.drives:
        (drive / KEY).mkdir(parents=True, exist_ok=True)
        (drive / KEY / "part.1").touch()
    (four.drives[0] / KEY / "xl.json").touch()
    (four.drives[1] / KEY / "xl.json").touch()
    assert outcome(four.drives) == ([], {"null": STALE})
    for drive in four.drives[2:]:
        (drive / KEY / "xl.json").touch()
    (found,) = Volume(four.drives).contents("docs")
    assert ("xl.json" in found.obstacle, len(found.unread), len(found.files)) == (True, 3, 10)


@pytest.mark.parametrize(("purged", "expected"), [([0, 1], ([], {"null": DELETED})), ([0], ([b"body"], {}))])
def test_most_of_three_drives_decide_a_delete(tmp_path, purged, expected):
    volume = XlVolume(tmp_path, 3, 1)
    volume.put(KEY, b"body")
    volume.put(KEY, b"body", system=PURGED, on=purged)
    assert outcome(volume.drives) == expected


@pytest.mark.parametrize("split", [[0, 1], [2, 3]])
def test_even_split_is_noted_whichever_drives_come_first(four, split):
    four.put(KEY, b"first", id=B)
    four.put(KEY, b"second", id=A)
    four.put(KEY, b"first", id=B, on=split)
    assert ["check the order" in one for one in notes(four.drives)] == [False, True]


@pytest.mark.parametrize(
    ("call", "name", "words"), [("scandir", "docs", "docs: Denied"), ("read_bytes", "xl.meta", "xl.meta: Denied")]
)
def test_what_cannot_be_opened_is_refused_with_the_reason(four, monkeypatch, call, name, words):
    four.put(KEY, b"body")
    volume = Volume(four.drives)
    owner = os if call == "scandir" else type(four.drives[0])
    real = getattr(owner, call)

    def denying(path):
        if str(path).endswith(name):
            raise PermissionError(13, "Denied", str(path))
        return real(path)

    monkeypatch.setattr(owner, call, denying)
    assert words in next(volume.entries("docs")).obstacle


def test_object_in_a_later_format_is_refused_and_keeps_only_its_own_folders(four):
    four.put(KEY, b"body")
    for drive in four.drives:
        (drive / KEY / "xl.meta").write_bytes(b"XL2 \1\0\1\0\xc4\x12\x81\xa8Versions\x91\x81\xa4Type\x09")
    (four.drives[0] / KEY / "backup").mkdir()
    (four.drives[0] / KEY / "backup/part.1").touch()
    found, stray = Volume(four.drives).contents("docs")
    assert ("unknown type" in found.obstacle, len(found.files), stray) == (True, 8, Stray(f"{KEY}/backup/part.1"))


def test_key_of_a_folder_checksum_and_plain_size_are_read(four):
    system = COMPRESSED | {"x-minio-internal-crc": b"\x08abcd", "X-Minio-Internal-actual-size": b"5"}
    four.put("docs/folder__XLDIR__", s2(b"plain"), system=system, PartASizes=[-1])
    (version,) = entry(four.drives).versions
    assert (entry(four.drives).path, version.checksum.digest, read_whole(version)) == (
        "docs/folder/",
        b"abcd",
        b"plain",
    )


@pytest.mark.parametrize("names", ["de", "ed"])
def test_bucket_of_one_pool_counts_although_another_has_it_on_a_stale_drive(tmp_path, names):
    first, second = (XlVolume(tmp_path, name=name) for name in names)
    first.put(KEY, b"body")
    second.put("docs/stale", b"stale", on=[0])
    assert Volume(first.drives + second.drives).buckets() == ["docs"]


def test_drive_with_a_damaged_format_is_a_gap_unless_a_set_lacks_one(four, tmp_path):
    other = XlVolume(tmp_path, 1, 0, "e").drives[0]
    (other / ".minio.sys/format.json").write_text("{")
    assert "no erasure set lacks a drive" in next(Volume([*four.drives, other]).gaps())
    assert [*Volume([*four.drives[1:], other]).gaps(), *Volume([*four.drives, tmp_path]).gaps()] == []


def test_version_of_another_set_size_is_refused(four):
    four.put(KEY, b"body", EcN=1, EcDist=[1, 2, 3])
    assert "written to 3 drives, but its erasure set has 4" in entry(four.drives).versions[0].obstacle


def test_files_are_an_objects_leftovers_or_foreign(four):
    four.put(KEY, b"body")
    four.put("docs/" + A, b"named like a folder of parts")
    own = next(path for path in (four.drives[0] / KEY).iterdir() if path.is_dir()).name
    four.put(f"{KEY}/{own}/inner", b"inside the folder of parts")
    leftovers = [f"{KEY}/xl.meta.bkp", f"{KEY}/{own}/xl.meta.bkp", f"{KEY}/{B}/part.1", f"docs/gone/{B}/part.12.meta"]
    foreign = ["docs/backup/part.1", f"{KEY}/notes", f"{KEY}/part.1", f"{KEY}/{own}/notes", f"docs/{A}/part.1"]
    foreign += [f"docs/{B}/part.1", f"docs/gone/{B}/part.1~", "docs/gone/xl.meta.bkp"]
    for path in (drive / name for name in leftovers + foreign for drive in four.drives[:2]):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch()
    found = [*Volume(four.drives).contents("docs")]
    assert {one for one in found if isinstance(one, Stray)} == {
        Stray(path, path in leftovers, 2) for path in leftovers + foreign
    }
    files = {one.path: len(one.files) for one in found if isinstance(one, Entry)}
    assert files == {KEY: 8, "docs/" + A: 8, f"{KEY}/{own}/inner": 8}


def test_bucket_is_deleted_only_if_most_sound_drives_lack_it(four):
    for name, places in (("deleted", [0]), ("half", [0, 1]), ("whole", range(4))):
        four.put(f"{name}/key", b"body", on=places)
    assert Volume(four.drives).folders() == {"deleted": False, "half": True, "whole": True}
    four.heal(2)
    assert Volume(four.drives).buckets() == ["half", "whole"]
    four.heal(3)
    assert Volume(four.drives).buckets() == ["deleted", "half", "whole"]


def test_every_version_and_file_of_a_random_volume_is_accounted_for(tmp_path, rng, effort):
    for number in range(10 * effort):
        size = rng.choice([2, 4, 5])
        volume = XlVolume(tmp_path / str(number), size, rng.randint(1, size // 2))
        for _ in range(15):
            parts = rng.choice([[], [b"a"], [b"b"], [b"c", b"d"]])
            on = rng.sample(range(size), rng.randint(1, size))
            fields = {
                "id": rng.choice(["null", A, B]),
                "time_s": rng.randint(1, 2),
                "system": rng.choice([None, PURGED]),
            }
            volume.put(f"docs/{rng.choice(['a', 'a/b', 'c__XLDIR__'])}", *parts, on=on, **fields)
        rng.choice([*volume.drives[0].parent.glob("*/docs/**/xl.meta")]).write_bytes(b"damaged")
        drives = rng.sample(volume.drives, size - rng.randint(0, 1))
        found = [*Volume(drives).contents("docs")]
        files = Counter(path for one in found if isinstance(one, Entry) for path in one.files)
        files += Counter({one.path: one.drive_count for one in found if isinstance(one, Stray)})
        assert files == Counter(str(path.relative_to(drive)) for drive in drives for path in files_in_buckets([drive]))
        assert files == Counter(file.path for drive in drives for file in files_below(drive, "docs"))
        assert sum(len(one.stamps) for one in found if isinstance(one, Entry)) == len(versions_on(drives))


class TestPools:
    """The pool `d` is drained, `e` has the data, and `f` is new and empty."""

    @pytest.fixture
    def pools(self, tmp_path):
        pools = {name: XlVolume(tmp_path, 2, 1, name) for name in "def"}
        for pool in pools.values():
            pool.list_pools(d=True, e=False, f=False)
        pools["e"].put(".minio.sys/config/config.json", b"{}")
        return pools

    def gaps(self, pools, names):
        return " ".join(Volume([drive for name in names for drive in pools[name].drives]).gaps())

    def test_drained_pool_does_not_stand_in_for_another(self, pools):
        assert [self.gaps(pools, names) for names in ("def", "ef")] == ["", ""]
        for names, count in (("d", 0), ("de", 1), ("df", 1)):
            assert f"the drives are those of {count} of them; a pool that may be" in self.gaps(pools, names)
        assert self.gaps(pools, "e").endswith("/f{0...1}, but the drives are those of 1 of them")
        pools["d"].put(KEY, b"left behind")
        assert "those of 1" in self.gaps(pools, "de")

    def test_at_other_paths_a_pool_counts_if_it_has_an_object_or_all_are_there(self, pools, tmp_path):
        for pool in pools.values():
            pool.drives = [drive.rename(tmp_path / uuid4().hex) for drive in pool.drives]
        assert (self.gaps(pools, "def"), "those of 1" in self.gaps(pools, "ef")) == ("", True)
        pools["f"].put(KEY, b"body")
        assert self.gaps(pools, "ef") == ""

    def test_pool_that_has_left_the_server_does_not_count(self, pools, tmp_path):
        for name in "ef":
            pools[name].list_pools(TIME_S + 1, e=False, f=False)
            pools[name].drives = [drive.rename(tmp_path / uuid4().hex) for drive in pools[name].drives]
        assert ("those of 1" in self.gaps(pools, "de"), self.gaps(pools, "def")) == (True, "")

    def test_pool_without_a_list_counts_and_a_damaged_list_is_named(self, pools):
        for drive in pools["f"].drives:
            shutil.rmtree(drive / ".minio.sys/pool.bin")
        assert self.gaps(pools, "ef") == ""
        pools["e"].put(".minio.sys/pool.bin", b"\1\0\1\0\xc1")
        assert "the list of pools cannot be read" in self.gaps(pools, "ef")
