"""`dynafs minio remove` keeps what the import of release 1.1.0 has missed."""

import pytest

from dynafs.from_minio.volume import Volume
from tests.support.imported_stores import store
from tests.support.removals import IDENTITY, USER, check_kept, everything
from tests.support.xl_volumes import (
    VERSIONING,
    A,
    B,
    XlVolume,
)

__all__ = ["store"]


@pytest.fixture
def volume(tmp_path):
    volume = XlVolume(tmp_path / "minio", parity=1)
    volume.make_bucket("docs", VersioningConfigXML=VERSIONING)
    volume.put(USER, IDENTITY)
    for key in ("docs/kept", "docs/deleted"):
        volume.put(key, b"first", id=A)
        volume.put(key, b"second", id=B)
    return volume


async def delete(store, key):
    async with store.client() as client:
        for version in [one async for one in client.versions("docs", key)]:
            await client.purge("docs", key, version.version_id)


async def test_ordinary_volume_passes_the_dry_run_and_is_removed(store, volume):
    await store.take_over_as_1_1_0(volume.drives)
    assert (await store.passes_check(), store.state.needs_audit) == (True, True)
    assert ((await store.remove("--dry-run"))[0], store.state.needs_audit) == (0, False)
    assert ((await store.remove())[0], everything(volume)) == (0, [])


async def test_missed_and_misordered_versions_are_named_and_kept(store, volume):
    volume.put("docs/misordered", b"same", id=B)
    volume.put("docs/misordered", b"same", id=A)
    volume.put("docs/missed", b"old", id=A, time_s=1)
    for place in range(4):
        volume.put("docs/missed", b"current", id=B, on=[place])
    await store.take_over_as_1_1_0(volume.drives)
    await delete(store, "deleted")
    assert await store.passes_check()
    assert ((await store.remove("--dry-run"))[0], store.state.needs_audit) == (1, True)
    words = [
        "docs/misordered: its versions are misordered",
        f"(version {B}): the store does not have it",
        "release 1.1.0 has imported this store, and may have missed",
    ]
    await check_kept(store, volume, ["docs/deleted", "docs/misordered", "docs/missed"], *words, "have 4 items")
    assert not store.state.needs_audit
    volume.put("docs/uploaded", b"while fetching what was missed", id=A)
    assert not await store.passes_check()


async def test_pool_that_it_has_overlooked_is_named(store, volume, monkeypatch):
    volume.list_pools(d=True, e=False)
    with monkeypatch.context() as patch:
        patch.setattr(Volume, "gaps", lambda _: iter(()))
        await store.take_over_as_1_1_0(volume.drives)
    await check_kept(store, volume, [], "the drives are those of 0")


async def test_later_change_of_minio_keeps_its_folder(store, volume):
    await store.take_over_as_1_1_0(volume.drives)
    volume.put(USER, IDENTITY.replace(b"reader", b"other"))
    await check_kept(store, volume, [], "MinIO has changed")


@pytest.mark.parametrize("is_misread", [False, True])
async def test_incomplete_import_goes_on_even_if_it_has_misread_the_volume(store, volume, is_misread):
    if is_misread:
        volume.put("docs/kept", b"first", id=A)
    await store.take_over_as_1_1_0(volume.drives)
    store.change_state(phase="importing")
    (store.folder / "node.key").touch()
    assert await store.run_job()
    code, text = await store.remove()
    assert code == 0, text
