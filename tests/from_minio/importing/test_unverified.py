"""What `dynafs minio remove` has not just read back from the store goes only with --delete-unverified."""

from pathlib import Path

import pytest

from dynafs.from_minio.importing.removal import Removal
from dynafs.from_minio.importing.state import FORMER_STORE
from dynafs.objects.gateway import import_check
from tests.support.imported_stores import store
from tests.support.removals import DELETE, KEEP, check_kept, everything
from tests.support.stored_files import flip
from tests.support.xl_volumes import TIME_S, VERSIONING, A, B, XlVolume, files_in_buckets

__all__ = ["store"]
LARGE = bytes(range(256)) * 2000


@pytest.fixture
def volume(tmp_path):
    volume = XlVolume(tmp_path / "minio")
    volume.make_bucket("docs", VersioningConfigXML=VERSIONING)
    volume.put("docs/history", b"first", id=A)
    volume.put("docs/history", b"second", id=B, time_s=TIME_S + 1)
    volume.put("plain/a", b"deleted")
    volume.put("plain/b", b"stays")
    return volume


async def delete_a(store):
    async with store.client() as client:
        await client.delete("plain", "a")


async def interrupt(store, monkeypatch, drive, count=0):
    """Run a removal that fails after it has deleted some files of a drive."""
    unlink = Path.unlink
    left = iter(range(count))

    def failing(path, **options):
        if path.is_relative_to(drive) and next(left, None) is None:
            raise PermissionError(13, "Permission denied", str(path))
        unlink(path, **options)

    with monkeypatch.context() as patch:
        patch.setattr(Path, "unlink", failing)
        assert "run this again" in (await store.remove())[1]


@pytest.mark.everyday
async def test_version_in_the_trash_is_not_in_the_store(store, volume):
    await store.take_over(volume.drives)
    async with store.client() as client:
        for bucket in ("docs", "plain"):
            await client.set_trash(bucket, 3600)
        await client.purge("docs", "history", A)
        await client.delete("plain", "a")
        assert [one.path async for one in client.list("plain", deleted=True)] == ["a"]
    await check_kept(store, volume, ["docs/history", "plain/a"], is_usual=True)


async def test_version_whose_stored_bytes_are_damaged_is_kept(store, volume):
    volume.put("plain/large", LARGE)
    await store.take_over(volume.drives)
    flip(Path(store.services.settings.node.data_dir), "segments/*", LARGE[:1000])
    await check_kept(store, volume, ["plain/large"], "plain/large: the store cannot read it")


@pytest.mark.parametrize("count", range(4))
async def test_interrupted_removal_resumes_and_leaves_nothing(store, volume, monkeypatch, count):
    await store.take_over(volume.drives)
    await interrupt(store, monkeypatch, volume.drives[3], count)
    assert ((await store.remove())[0], everything(volume)) == (0, [])


@pytest.mark.parametrize("stopped_at", [0, 3])
async def test_resumed_removal_asks_the_store_again(store, volume, monkeypatch, stopped_at):
    """The shards may be unreadable only because their drives are away."""
    await store.take_over(volume.drives)
    await interrupt(store, monkeypatch, volume.drives[stopped_at])
    await delete_a(store)
    for drive in volume.drives[:3]:
        for part in drive.glob("plain/a/*/part.1"):
            part.write_bytes(b"")
    await check_kept(store, volume, ["plain/a"], "plain/a: the store does not have it", is_usual=True)


async def test_resumed_removal_reads_every_range_again(store, volume, monkeypatch):
    monkeypatch.setattr(import_check, "RANGE_SIZE_BYTES", 1 << 16)
    volume.put("plain/large", bytes(range(255, -1, -1)) * 3000, LARGE)
    assert await store.take_over(volume.drives), store.state.refusal
    await interrupt(store, monkeypatch, volume.drives[3])
    flip(Path(store.services.settings.node.data_dir), "segments/*", LARGE[:1000])
    await check_kept(store, volume, ["plain/large"], "plain/large: the store cannot read it")


async def test_option_shows_the_rest_and_asks(store, volume, tmp_path):
    await store.take_over(volume.drives)
    await delete_a(store)
    volume.put("plain/later", b"only in MinIO")
    (tmp_path / "outside").mkdir()
    (outside := tmp_path / "outside/file").touch()
    (volume.drives[0] / "plain/link").symlink_to(outside.parent)
    before = everything(volume)
    code, text = await store.remove(DELETE, "--dry-run")
    assert (code, "4 items would be deleted unverified" in text) == (0, True), text
    code, text = await store.remove(DELETE, answer=b"n\n")
    assert (code, everything(volume)) == (1, before)
    shown, _, question = text.partition("Permanently remove")
    assert all(one in shown for one in ("unverified: plain/a:", "plain/later:", "plain/link:", "no node knows of"))
    assert "including 4 items" in question
    assert ((await store.remove(DELETE, KEEP))[0], everything(volume)) == (2, before)
    assert ((await store.remove(DELETE, answer=b"y\n"))[0], everything(volume), outside.exists()) == (0, [], True)
    assert await store.remove() == (0, "MinIO's files are removed")


@pytest.mark.parametrize("name", ["plain/added", "plain/a/xl.meta"])
async def test_option_deletes_only_what_it_has_shown(store, volume, monkeypatch, name):
    await store.take_over(volume.drives)
    await delete_a(store)
    file = volume.drives[0] / name
    run = Removal.run
    monkeypatch.setattr(Removal, "run", lambda removal: (file.write_bytes(b"late"), run(removal)))
    assert ((await store.remove(DELETE))[0], files_in_buckets(volume.drives)) == (1, [file])
    assert (volume.drives[0] / ".minio.sys/format.json").exists()


async def test_former_store_is_named_and_kept(store, volume):
    await store.take_over(volume.drives)
    (former := store.folder / f"{FORMER_STORE}1").mkdir()
    code, text = await store.remove()
    assert (code, f"{former} keeps a former store" in text, former.exists()) == (0, True, True), text
