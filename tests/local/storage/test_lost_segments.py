"""A segment file that returns replaces no other, and none of it is freed before it is indexed."""

import os
import shutil

import pytest

from dynafs.core.wire.segments import chunk_id_of
from dynafs.errors import StoreFailed


async def put(store):
    body = os.urandom(10_000)
    await store.put_chunk(chunk_id := chunk_id_of(body), bytes(16), b"demo\0f", body)
    return chunk_id


@pytest.mark.parametrize("is_index_older", [False, True])
async def test_the_number_of_a_missing_file_is_not_used_again(posix_box, tmp_path, is_index_older):
    posix_box.open()
    await posix_box.close()
    shutil.copytree(posix_box.path / "index", tmp_path / "index")
    await put(posix_box.open())
    await posix_box.close()
    (file,) = (posix_box.path / "segments").iterdir()
    file.unlink()
    if is_index_older:
        shutil.rmtree(posix_box.path / "index")
        (tmp_path / "index").rename(posix_box.path / "index")
    for _ in range(2):
        await put(posix_box.open())
        await posix_box.close()
    assert not file.exists()


async def test_a_file_that_was_completed_is_not_removed_as_dead_space(posix_box):
    chunk_id = await put(posix_box.open())
    await posix_box.close()
    (file,) = (posix_box.path / "segments").iterdir()
    contents = file.read_bytes()
    os.truncate(file, 5000)
    store = posix_box.open()
    file.write_bytes(contents)
    with pytest.raises(StoreFailed):
        await store.remove_segment(int(file.stem))
    await store.check_files()
    assert (store.lost_files(), store.chunk_state(chunk_id)) == ([], "present")
    assert chunk_id_of(await store.read_chunk(chunk_id)) == chunk_id
