"""`dynafs minio remove` deletes only what it has verified, and always names a way on."""

import json
import os
import shutil
import subprocess
import sys
import threading
import time
from pathlib import Path

import pytest

from dynafs.from_minio.importing import running_minio
from dynafs.from_minio.importing.ledger import LEDGER_FILE, Ledger
from dynafs.from_minio.importing.removal import Removal
from dynafs.from_minio.importing.report import ImportRefused
from dynafs.from_minio.importing.running_minio import MinioWatch
from dynafs.from_minio.volume.xl_tree import XlTree
from dynafs.objects.gateway import import_check
from tests.support.imported_stores import store
from tests.support.minio_config import account, attached, group, policy, user
from tests.support.removals import DELETE, IDENTITY, KEEP, USER, check_kept, everything
from tests.support.xl_volumes import (
    LOCKING,
    TIME_S,
    VERSIONING,
    A,
    B,
    C,
    XlVolume,
    files_in_buckets,
    md5,
    overlook_version,
)
from tools.stress.migration.old_formats import CONTAINERS, FsVolume, rewrite_containers

__all__ = ["store"]
ENCRYPTED = {"X-Minio-Internal-Server-Side-Encryption-Sealed-Key": b"a2V5"}


@pytest.fixture
def volume(tmp_path):
    volume = XlVolume(tmp_path / "minio")
    volume.make_bucket("docs", VersioningConfigXML=VERSIONING)
    volume.make_bucket("plain")
    volume.put("docs/history", b"first", id=B)
    volume.put("docs/history", b"sec", b"ond", id=A, headers={"X-Amz-Meta-Team": "web"})
    volume.put("docs/history", id=C)
    volume.put("docs/history/inner", b"inner", id=A)
    volume.put("plain/a", b"plain")
    return volume


def objects_left(volume):
    """Return the folders with an xl.meta, after checking that each of them can still be read."""
    names = {str(Path(*path.parts[len(volume.drives[0].parts) : -1])) for path in files_in_buckets(volume.drives)}
    return sorted(name for name in names if any((drive / name / "xl.meta").exists() for drive in volume.drives))


def add_file(path):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(b"by hand")
    return path


@pytest.mark.parametrize("minor", [3, *CONTAINERS])
async def test_removal_verifies_asks_and_leaves_nothing(store, volume, minor):
    volume.put("plain/folder__XLDIR__", b"")
    for drive in volume.drives if minor in CONTAINERS else ():
        rewrite_containers(drive, minor)
    assert await store.take_over(volume.drives)
    before = everything(volume)
    assert await store.remove("--dry-run") == (0, "6 versions verified the dry run has passed; nothing is removed")
    assert ((await store.remove(answer=b"n\n"))[0] != 0, everything(volume)) == (True, before)
    assert await store.remove() == (0, "6 versions verified MinIO's files are removed")
    assert (everything(volume), store.state.folders) == ([], [])
    assert (await store.remove())[0] == 0


async def test_what_the_import_has_left_out_is_kept(store, volume):
    volume.put("docs/history/inner", b"stale", id=B, on=[0])
    volume.put("gone/key", b"stale", on=[1])
    (volume.drives[2] / "plain/a/xl.meta").write_bytes(b"damaged")
    add_file(volume.drives[1] / f"plain/killed/{B}/part.1")
    assert await store.take_over(volume.drives)
    kept = ["docs/history/inner", "gone/key", "plain/a", "plain/killed"]
    words = ["gone/key: it is left out", "one drive's copy of plain/a", "remains of a failed write"]
    await check_kept(store, volume, kept, *words, is_usual=True)
    assert ((await store.remove(DELETE))[0], everything(volume)) == (0, [])


@pytest.mark.everyday
async def test_what_clients_have_deleted_or_replaced_is_listed_and_kept(store, volume):
    volume.make_bucket("dropped")
    volume.put(USER, IDENTITY)
    for number in range(8):
        volume.put(f"dropped/{number}", b"body")
    await store.take_over(volume.drives)
    async with store.client() as client:
        await client.put("plain", "a", b"later")
        oldest = [one async for one in client.versions("docs", "history")][-1]
        await client.purge("docs", "history", oldest.version_id)
        await client.revoke_key("reader")
        for number in range(8):
            await client.delete("dropped", str(number))
        await client.delete_bucket("dropped")
    kept = [path for path in files_in_buckets(volume.drives) if "/inner/" not in str(path)]
    code, text = await store.remove()
    assert (code, files_in_buckets(volume.drives), "no node knows of lost writes" in text) == (0, kept, True)
    listed = ["key reader", "bucket dropped", "plain/a", f"docs/history (version {B})"]
    for subject in (*listed, *(f"dropped/{number}" for number in range(8))):
        assert f"kept: {subject}: the store does not have it" in text
    assert await store.passes_check()


@pytest.mark.parametrize("changer", ["dynafs", "MinIO"])
@pytest.mark.parametrize("is_of_1_1_0", [False, True])
async def test_changes_of_the_team_keep_minios_own_folder(store, tmp_path, is_of_1_1_0, changer):
    volume = XlVolume(tmp_path / "minio")
    volume.make_bucket("plain")
    volume.put("plain/a", b"plain")

    def put(files):
        for name, document in files.items():
            volume.put(f".minio.sys/config/{name}", json.dumps(document).encode())

    put(user("ann") | account("job", "ann") | group("staff", "ann") | policy("read") | attached("groups/staff", "read"))
    await (store.take_over_as_1_1_0 if is_of_1_1_0 else store.take_over)(volume.drives)
    await store.services.teams.remove_group("staff")
    await store.services.teams.remove_policy("read")
    await store.services.access_keys.revoke("ann")
    if changer == "MinIO":
        put(group("guests", "ann"))
    code, text = await store.remove()
    if changer == "MinIO":
        assert (code, "MinIO has changed" in text) == (1, True), text
    else:
        assert ("MinIO has changed" in text, "key ann" in text, "key job" in text) == (False, True, True), text
        assert is_of_1_1_0 or (code, "group staff" in text, "policy read" in text) == (0, True, True)


@pytest.mark.parametrize("name", ["docs/backup/part.1", "docs/history/notes", "plain/a/part.1", "later/file"])
async def test_foreign_file_is_kept(store, volume, name):
    await store.take_over(volume.drives)
    file = add_file(volume.drives[3] / name)
    code, text = await store.remove()
    assert (code, f"{file}: it belongs to no verified object" in text, "have 1 item " in text) == (1, True, True)
    assert ((await store.remove(KEEP))[0], files_in_buckets(volume.drives)) == (0, [file])
    assert (await store.passes_check(), store.state.folders) == (True, [name.split("/")[0]] * ("later" not in name))
    file.unlink()
    assert (await store.remove())[0] == 0
    assert [path.name for path in everything(volume)] == ["later"] * ("later" in name)


@pytest.mark.parametrize("linked", ["docs", "docs/history"])
async def test_links_are_not_followed(store, volume, tmp_path, linked):
    (volume.drives[0] / linked).rename(tmp_path / "elsewhere")
    (tmp_path / "elsewhere/empty").mkdir()
    (volume.drives[0] / linked).symlink_to(tmp_path / "elsewhere")
    before = sorted((tmp_path / "elsewhere").rglob("*"))
    await store.take_over(volume.drives)
    code, text = await store.remove(KEEP)
    assert (code, f"{linked}: it is a link" in text, sorted((tmp_path / "elsewhere").rglob("*"))) == (0, True, before)


async def test_skipped_versions_keep_their_objects_and_the_operator_may_delete_those(store, volume):
    volume.put("docs/sealed", b"open", id=A)
    volume.put("docs/sealed", b"sealed", id=B, system=ENCRYPTED)
    volume.put("plain/wrong", b"rotten", headers={"etag": md5(b"intact")})
    volume.put("plain/unknown", b"body")
    for drive in volume.drives[1:]:
        (drive / "plain/unknown/xl.meta").write_bytes(b"")
    assert await store.take_over(volume.drives, is_skipping=True)
    kept = ["docs/sealed", "plain/unknown", "plain/wrong"]
    words = [
        "it is encrypted",
        "plain/wrong: the store does not have it",
        "is damaged",
        "skipped 3 items",
        "have 4 items",
    ]
    await check_kept(store, volume, kept, *words)
    shutil.rmtree(volume.drives[0] / "plain")
    for drive in volume.drives:
        shutil.rmtree(drive / "docs")
    assert await store.passes_check()
    volume.put("plain/uploaded", b"after the removal")
    assert (await store.passes_check(), "imports it again" in " ".join(store.state.refusal)) == (False, False)


async def test_each_addition_after_the_removal_has_its_own_fingerprint(store, volume):
    await store.take_over(volume.drives)
    add_file(volume.drives[0] / "docs/notes")
    await store.remove(KEEP)
    refusals = set()
    for key, time_s in (("plain/a", 1), ("plain/a", 2), ("plain/\udcff", 2)):
        for drive in volume.drives:
            shutil.rmtree(drive / "plain", ignore_errors=True)
        volume.put(key, b"later", time_s=time_s)
        assert not await store.passes_check()
        refusals.add(" ".join(store.state.refusal))
    assert len(refusals) == 3


async def test_store_whose_clients_have_replaced_everything_is_still_the_imported_one(store, tmp_path):
    volume = XlVolume(tmp_path / "small")
    volume.put("plain/a", b"first")
    await store.take_over(volume.drives)
    async with store.client() as client:
        await client.put("plain", "a", b"later")
    assert ((await store.remove(DELETE))[0], everything(volume)) == (0, [])


@pytest.mark.parametrize("header", ["X-Amz-Tagging", "x-amz-object-lock-legal-hold"])
async def test_version_whose_tags_or_lock_minio_has_changed_is_kept(store, volume, header):
    volume.make_bucket("locked", ObjectLockConfigXML=LOCKING)
    volume.put("locked/key", b"body", id=A, headers={header: "OFF"})
    await store.take_over(volume.drives)
    volume.put("locked/key", b"body", id=A, headers={header: "ON"})
    await check_kept(store, volume, ["locked/key"], "has changed its tags or its lock")


@pytest.mark.parametrize("is_of_1_1_0", [False, True])
async def test_user_that_minio_adds_between_two_runs_keeps_its_folder(store, volume, is_of_1_1_0):
    volume.put("docs/history", id=C, time_s=TIME_S + 1)
    volume.put("docs/history", b"first", id=B, time_s=1)
    await (store.take_over_as_1_1_0 if is_of_1_1_0 else store.take_over)(volume.drives)
    file = add_file(volume.drives[0] / "docs/notes")
    await store.remove(KEEP)
    file.unlink()
    volume.put(USER, IDENTITY)
    await check_kept(store, volume, [], "MinIO has changed")


@pytest.mark.parametrize("count", [1, 2])
async def test_drives_that_were_not_mounted_are_named_and_removed_later(store, volume, count):
    volume.put(USER, IDENTITY)
    await store.take_over(volume.drives)
    away = {drive: drive.rename(f"{drive}.away") for drive in volume.drives[:count]}
    code, text = await store.remove()
    assert (code, f"{' '.join(map(str, away))} had no files of MinIO" in text) == (0, True)
    for drive, elsewhere in away.items():
        elsewhere.rename(drive)
    assert (await store.passes_check(), (await store.remove())[0], everything(volume)) == (True, 0, [])


async def test_remnant_of_a_released_version_does_not_release_a_later_one(store, volume):
    await store.take_over(volume.drives)
    file = add_file(volume.drives[0] / "plain/notes")
    await store.remove(KEEP)
    file.unlink()
    # The new xl.meta still names the released version, whose parts are gone.
    volume.put("docs/history/inner", b"only in MinIO", id=B, time_s=TIME_S + 1)
    await check_kept(store, volume, ["docs/history/inner"], f"(version {B}): the store does not have it", is_usual=True)


async def test_lost_and_found_of_a_mount_point_need_not_be_readable(store, volume, monkeypatch):
    scandir = os.scandir

    def as_another_user(path):
        if str(path).endswith("lost+found"):
            raise PermissionError(13, "Permission denied", str(path))
        return scandir(path)

    folders = [drive / "plain/lost+found" for drive in volume.drives]
    for folder in folders:
        add_file(folder / "#12")
    monkeypatch.setattr(os, "scandir", as_another_user)
    assert (await store.take_over(volume.drives), "left out: plain/lost+found" in store.report) == (True, True)
    assert (await store.remove())[0] == 0
    monkeypatch.undo()
    assert files_in_buckets(volume.drives) == [folder / "#12" for folder in folders]


async def test_skipped_user_keeps_only_minios_own_folder(store, volume):
    volume.put(USER, b"{")
    await store.take_over(volume.drives, is_skipping=True)
    await check_kept(store, volume, [], ".minio.sys: the import has skipped 1 item")


async def test_what_minio_has_stored_since_is_kept(store, volume):
    await store.take_over(volume.drives)
    volume.put("plain/later", b"only in MinIO")
    volume.put("plain/a", b"other")
    await check_kept(
        store, volume, ["plain/a", "plain/later"], "MinIO has changed", "plain/a: the store's copy differs"
    )


async def test_user_that_minio_has_added_since_stays_in_later_runs_too(store, volume):
    await store.take_over(volume.drives)
    volume.put(USER, IDENTITY)
    await check_kept(store, volume, [], "MinIO has changed")


async def test_other_contents_with_the_time_of_a_deleted_version_are_kept(store, volume):
    await store.take_over(volume.drives)
    async with store.client() as client:
        await client.delete("plain", "a")
    volume.put("plain/a", b"other")
    await check_kept(store, volume, ["plain/a"], "plain/a: the store does not have it")


@pytest.mark.parametrize(
    "headers", [{"X-Amz-Meta-Team": "web"}, {"content-type": "a/b"}, {"cache-control": "no-store"}]
)
async def test_other_metadata_is_a_difference(store, volume, headers):
    await store.take_over(volume.drives)
    volume.put("plain/a", b"plain", headers=headers)
    assert "plain/a: the store's copy differs" in (await store.remove())[1]


@pytest.mark.parametrize("other", [b"Xbcdefgh", b"abcdeXgh", b"abcdefgX"])
async def test_every_range_of_the_contents_is_compared(store, volume, monkeypatch, other):
    monkeypatch.setattr(import_check, "RANGE_SIZE_BYTES", 3)
    volume.put("plain/a", b"abcdefgh")
    volume.put("plain/whole-ranges", b"abcd", b"ef")
    await store.take_over(volume.drives)
    assert (await store.remove("--dry-run"))[0] == 0
    volume.put("plain/a", other, headers={"etag": md5(b"abcdefgh")})
    await check_kept(store, volume, ["plain/a"], "plain/a: the store's copy differs")


async def test_unreadable_version_is_kept(store, volume):
    volume.put("plain/b", b"deleted")
    await store.take_over(volume.drives)
    for drive in volume.drives:
        for part in drive.glob("plain/*/*/part.1"):
            part.write_bytes(b"")
    async with store.client() as client:
        await client.delete("plain", "b")
    await check_kept(store, volume, ["plain/a", "plain/b"], "plain/a: it cannot be compared", "have 2 items ")


async def test_removal_needs_no_ledger(store, volume):
    await store.take_over(volume.drives)
    (store.folder / LEDGER_FILE).unlink()
    assert ((await store.remove())[0], everything(volume)) == (0, [])


async def test_drive_without_a_place_keeps_its_files(store, volume):
    (volume.drives[3] / ".minio.sys/format.json").write_text("{")
    await store.take_over(volume.drives)
    files = files_in_buckets(volume.drives[3:])
    assert f"{len(files)} on drives without a place" in store.report
    code, text = await store.remove(KEEP)
    assert (code, "has not read this drive" in text, "for 1 item;" in text) == (0, True, True)
    assert files_in_buckets(volume.drives) == files


async def test_empty_or_absent_drive_is_no_obstacle(store, volume):
    for drive in volume.drives[2:]:
        shutil.rmtree(drive)
        drive.mkdir()
    await store.take_over(volume.drives)
    volume.drives.pop().rmdir()
    assert ((await store.remove())[0], everything(volume)) == (0, [])


async def test_policy_that_denies_reads_does_not_block_the_removal(store, volume):
    await store.take_over(volume.drives)
    deny = {
        "Effect": "Deny",
        "Principal": "*",
        "Action": "s3:*",
        "Resource": ["arn:aws:s3:::docs", "arn:aws:s3:::docs/*"],
    }
    async with store.client() as client:
        await client.set_bucket_policy("docs", json.dumps({"Version": "2012-10-17", "Statement": [deny]}))
    assert await store.remove() == (0, "5 versions verified MinIO's files are removed")


async def test_node_of_another_store_verifies_nothing(store, volume, make_cluster, tmp_path):
    await store.take_over(volume.drives)
    other = make_cluster(count=1, n=1, r=1, w=1)
    other.path = tmp_path / "other"
    await other.start()
    code, text = await store.remove("--url", other.url())
    assert (code, "has none of the imported buckets" in text, len(objects_left(volume))) == (1, True, 3)


async def test_failed_removal_resumes_and_keeps_what_was_added_meanwhile(store, volume, monkeypatch):
    await store.take_over(volume.drives)
    unlink = Path.unlink

    def failing(path, **options):
        if path.is_relative_to(volume.drives[1] / "docs") and path.name != "xl.meta":
            raise PermissionError(13, "Permission denied", str(path))
        unlink(path, **options)

    with monkeypatch.context() as patch:
        patch.setattr(Path, "unlink", failing)
        code, text = await store.remove()
    assert (code, "permission denied" in text.lower(), "run this again" in text) == (1, True, True)
    assert await store.passes_check()
    volume.put("plain/added", b"only in MinIO")
    await check_kept(store, volume, ["plain/added"], "1 item ", is_usual=True)


async def test_removal_that_1_1_0_has_left_half_done_keeps_all_files(store, volume):
    await store.take_over(volume.drives)
    for drive in volume.drives:
        (drive / ".minio.sys/format.json").unlink()
    assert "has no volume of MinIO" in (await store.remove())[1]
    store.change_state(removing=[".minio.sys", "docs", "plain"])
    files = files_in_buckets(volume.drives)
    assert ((await store.remove())[0], (await store.remove(KEEP))[0], files_in_buckets(volume.drives)) == (1, 0, files)
    for file in files:
        file.unlink()
    assert ((await store.remove())[0], everything(volume), store.state.removing) == (0, [], [])


async def test_folder_that_cannot_be_removed_is_left_empty(store, volume, monkeypatch):
    """As a mount point."""
    await store.take_over(volume.drives)
    rmdir = Path.rmdir
    busy = volume.drives[0] / "docs"
    monkeypatch.setattr(Path, "rmdir", lambda path: rmdir(path if path != busy else busy / "none"))
    assert ((await store.remove())[0], everything(volume), store.state.folders) == (0, [busy], ["docs"])


async def test_incomplete_import_removes_nothing(store, volume):
    volume.put("plain/sealed", b"sealed", system=ENCRYPTED)
    assert not await store.take_over(volume.drives)
    code, text = await store.remove(KEEP)
    assert (code, "not complete" in text, len(objects_left(volume))) == (1, True, 4)


class TestPlainWalk:
    """The removal does not rely on the reader alone."""

    async def test_object_that_the_reader_overlooks_is_kept(self, store, volume, monkeypatch):
        walk = XlTree.walk
        monkeypatch.setattr(XlTree, "walk", lambda *words: (one for one in walk(*words) if one.path != "plain/a"))
        await store.take_over(volume.drives)
        await check_kept(store, volume, ["plain/a"], "it belongs to no verified object")

    @pytest.mark.parametrize("minor", [3, *CONTAINERS])
    @pytest.mark.parametrize("overlooked", [A, C])
    async def test_version_that_the_reader_overlooks_stops_it(self, store, volume, monkeypatch, minor, overlooked):
        overlook_version(monkeypatch, overlooked)
        for drive in volume.drives if minor in CONTAINERS else ():
            rewrite_containers(drive, minor)
        await store.take_over(volume.drives)
        before = everything(volume)
        code, text = await store.remove(KEEP)
        assert (code, "a version that was not verified" in text, everything(volume)) == (1, True, before)

    @pytest.mark.parametrize("change", ["version", "damage", "file"])
    async def test_change_after_the_check_is_not_deleted(self, store, volume, monkeypatch, change):
        await store.take_over(volume.drives)
        run = Removal.run
        file = volume.drives[0] / ("plain/a/added" if change == "file" else "plain/a/xl.meta")

        def run_late(removal):
            volume.put("plain/a", b"late", time_s=TIME_S + 1) if change == "version" else add_file(file)
            run(removal)

        monkeypatch.setattr(Removal, "run", run_late)
        await store.remove()
        assert (file.exists(), (volume.drives[0] / ".minio.sys/format.json").exists()) == (True, True)

    async def test_fs_keeps_a_file_that_changes_and_removes_only_the_link_to_one(self, store, tmp_path, monkeypatch):
        volume = FsVolume(tmp_path / "fs")
        volume.put("docs/a", b"first")
        volume.put("docs/deep/b", b"second")
        (volume.drive / "docs/deep/link").symlink_to(volume.drive / "docs/a")
        (volume.drive / "docs/deep/later").mkdir()
        (volume.drive / "docs/deep/later/chain").symlink_to(volume.drive / "docs/deep/link")
        (volume.drive / "docs/outside").symlink_to(outside := add_file(tmp_path / "outside"))
        (volume.drive / "docs/empty").mkdir()
        await store.take_over([volume.drive])
        run = Removal.run
        with monkeypatch.context() as patch:
            patch.setattr(Removal, "run", lambda removal: (volume.copy_in("docs/deep/b", b"edited", 5), run(removal)))
            assert "docs/deep/b has a version that was not verified" in (await store.remove())[1]
        volume.copy_in("docs/deep/b", b"second")
        assert await store.passes_check()
        assert ((await store.remove())[0], [*volume.drive.iterdir()], outside.exists()) == (0, [], True)


class TestRunningMinio:
    @pytest.fixture
    def start_process(self, tmp_path):
        """Start a process with a name and arguments, which does nothing."""
        started = []
        (tmp_path / "server").write_text("input()")

        def start(*words):
            started.append(subprocess.Popen(words, executable=sys.executable, stdin=subprocess.PIPE, cwd=tmp_path))

        yield start
        for process in started:
            process.kill()
            process.communicate()

    @pytest.mark.parametrize("word", ["minio/d{0...3}", "$/minio/d2"])
    async def test_process_on_the_drives_is_refused(self, store, volume, start_process, tmp_path, word):
        await store.take_over(volume.drives)
        start_process("minio", "server", str(tmp_path), "missing")
        start_process("editor", "server", "minio/d0")
        start_process("minio", "./server", "minio/d0")
        assert (await store.remove("--dry-run"))[0] == 0
        start_process("/usr/bin/minio", "server", "--quiet", word.replace("$", str(tmp_path)))
        code, text = await store.remove()
        assert (code, "MinIO is running on this volume" in text, len(objects_left(volume))) == (1, True, 3)

    async def test_recent_trace_is_watched_until_a_minio_would_have_written(self, store, volume, monkeypatch):
        await store.take_over(volume.drives)
        staging = volume.drives[2] / ".minio.sys/tmp"
        watch = MinioWatch.watch
        os.utime(staging, (0, time.time() - 61))  # under steady reads, MinIO writes once a minute
        monkeypatch.setattr(MinioWatch, "watch", lambda *words: ((staging / "probe").touch(), watch(*words)))
        code, text = await store.remove()
        assert (code, "MinIO is using the volume" in text, len(objects_left(volume))) == (1, True, 3)

    def test_wait_is_what_is_left_of_the_quiet_time(self, volume):
        watch = MinioWatch([*volume.drives, Path("/nonexistent")])
        assert watch.quiet_in_s() == 0
        trash = volume.drives[1] / ".minio.sys/tmp/.trash"
        trash.mkdir()
        os.utime(trash.parent, (TIME_S, TIME_S))
        os.utime(trash, (0, time.time() + 1000))
        assert watch.quiet_in_s() == running_minio.QUIET_S > 60
        os.utime(trash, (0, time.time() - 10))
        assert 0 < watch.quiet_in_s() <= running_minio.QUIET_S - 10

    @pytest.mark.parametrize("where", ["nowhere", "variable", "stored"])
    def test_slowest_scanner_is_awaited_for_half_an_hour(self, volume, monkeypatch, where):
        monkeypatch.setenv("MINIO_SCANNER_SPEED", "slowest" if where == "variable" else "slow")
        config = {"scanner": {"_": [{"key": "speed", "value": "slowest" if where == "stored" else "default"}]}}
        volume.put(".minio.sys/config/config.json", json.dumps(config).encode())
        assert MinioWatch(volume.drives).ruled_out_in_s() == 0
        os.utime(volume.drives[1] / ".minio.sys/tmp", (0, time.time() - 25 * 60))
        assert bool(MinioWatch(volume.drives).ruled_out_in_s()) == (where != "nowhere")

    def test_watch_lasts_its_time_and_ends_at_a_write(self, volume):
        watch = MinioWatch(volume.drives)
        started_s = time.monotonic()
        watch.watch(0.01)
        assert time.monotonic() >= started_s + 0.01
        threading.Timer(0.05, (volume.drives[0] / ".minio.sys/tmp/probe").touch).start()
        with pytest.raises(ImportRefused, match="MinIO is using"):
            watch.watch(600)

    async def test_write_during_the_question_is_refused(self, store, volume, monkeypatch):
        await store.take_over(volume.drives)
        probe = volume.drives[0] / ".minio.sys/tmp/probe"
        monkeypatch.setattr("dynafs.cli.minio.server.removing.confirm", lambda _: probe.touch())
        code, text = await store.remove(answer=b"y\n")
        assert (code, "MinIO is using the volume" in text, len(objects_left(volume))) == (1, True, 3)


def test_ledger_is_read_from_any_data_directory_that_has_it(tmp_path):
    stores = [tmp_path / name for name in ("first", "failed", "last")]
    for folder in stores[::2]:
        (folder / LEDGER_FILE).parent.mkdir(parents=True)
    ledger = Ledger()
    for number in (*range(2000), 0):
        ledger.add(("fact", "\udcff", number))
    ledger.write(stores)
    assert (stores[2] / LEDGER_FILE).stat().st_size == 8 * 2000
    for some in (stores[:1], stores[1:]):
        found = Ledger.read(some)
        assert [number for number in range(4000) if ("fact", "\udcff", number) in found] == [*range(2000)]
