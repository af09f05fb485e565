"""Store keys stay on a disk, whichever ring state replaces the one that held them."""

import os
import shutil

import pytest

from tests.support.encryption import ENCRYPTION, MASTER_KEY, MASTER_KEY_BYTES, turn_encryption_on
from tests.support.recovery.exports import export, files_in
from tests.support.recovery.store_keys import learn_from_earlier_release, wrapped_by
from tests.support.stored_files import read_back, store

FILES = {"small": os.urandom(100), "large": os.urandom(300_000)}
NEW_KEY = os.urandom(32)


async def started_with_files(make_cluster):
    cluster = make_cluster(**ENCRYPTION)
    await cluster.start()
    await turn_encryption_on(cluster, for_all=True)
    await store(cluster, FILES)
    return cluster


async def exported(cluster, tmp_path, master_key, *options):
    (tmp_path / "key").write_text(master_key.hex())
    directories = [cluster.path / name for name in cluster.names]
    await export(tmp_path / "out", *directories, options=[f"--master-key-file={tmp_path / 'key'}", *options])
    return files_in(tmp_path / "out/demo")


@pytest.mark.parametrize("count", [0, 1, 2])
async def test_keys_outlast_a_state_with_none_or_others(make_cluster, tmp_path, count):
    cluster = await started_with_files(make_cluster)
    await learn_from_earlier_release(cluster, wrapped_by(MASTER_KEY_BYTES, *(os.urandom(32) for _ in range(count))))
    await cluster.stop()
    assert await exported(cluster, tmp_path, MASTER_KEY_BYTES) == FILES
    await cluster.start()
    await read_back(cluster, FILES, "n2")


async def test_rotation_by_an_earlier_release_ends_the_old_wrapping(make_cluster, tmp_path):
    cluster = await started_with_files(make_cluster)
    key = cluster.nodes["n1"].services.keyring.find(1)
    await cluster.stop()
    await cluster.start(encryption={"master_key": NEW_KEY.hex(), "master_key_previous": MASTER_KEY})
    await learn_from_earlier_release(cluster, wrapped_by(NEW_KEY, key, os.urandom(32)))
    await cluster.stop()
    assert await exported(cluster, tmp_path, NEW_KEY) == FILES
    assert await exported(cluster, tmp_path, MASTER_KEY_BYTES) == {}


async def test_keys_of_the_ring_file_outlast_a_start_without_the_index(make_cluster, tmp_path):
    cluster = await started_with_files(make_cluster)
    await cluster.stop()
    for name in cluster.names:
        shutil.rmtree(cluster.path / name / "index")
    await cluster.launch("n1")
    assert cluster.nodes["n1"].services.keyring.opened.by_set.popitem()[1].keys() == {1}
