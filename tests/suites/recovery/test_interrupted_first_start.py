"""A single node goes on after a cut in its first start, but never takes a lost index for one."""

import shutil

import pytest

from dynafs.errors import StoreRefused
from dynafs.local.storage.index_home import open_directory
from tests.support.cli.in_process import dynafs
from tests.support.stored_files import read_back, store

ALONE = {"count": 1, "n": 1, "r": 1, "w": 1}
FILES = {"small": b"only in the index"}


@pytest.mark.parametrize("is_split", [False, True])
@pytest.mark.parametrize("has_index_folder", [False, True])
async def test_start_that_was_cut_before_its_index_is_completed(make_cluster, tmp_path, is_split, has_index_folder):
    cluster = make_cluster(**ALONE, storage={"index_dir": str(tmp_path / "ssd")} if is_split else {})
    with open_directory(cluster.settings("n1"), "01234567") as directory:
        if has_index_folder:
            directory.open_position()
            directory.index_path.mkdir()
    await cluster.start()
    await store(cluster, FILES)
    await read_back(cluster, FILES)
    assert (await dynafs("status", url=cluster.url()))[0] == 0


@pytest.mark.parametrize("sign", ["ring", "position", "first release"])
async def test_any_sign_of_an_earlier_run_requires_the_index(make_cluster, sign):
    cluster = make_cluster(**ALONE, storage={"checkpoint_interval_s": 0})
    data = cluster.path / "n1"
    await cluster.start()
    await store(cluster, FILES)
    await cluster.stop()
    for folder in ("index", "segments"):
        shutil.rmtree(data / folder)
    for name in {"ring", "position"} - {sign}:
        (data / name).unlink()
    if sign == "first release":
        identity = data / "dynafs.json"
        identity.write_text(identity.read_text().replace("true", "false"))
    with pytest.raises(StoreRefused, match="mount its disk"):
        await cluster.start()
