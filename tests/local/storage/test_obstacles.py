"""A lack of descriptors, or a quota, is no damage: nothing is quarantined, dropped or declared lost because of it."""

import errno
import os
import resource
from contextlib import closing, contextmanager

import pytest

from dynafs.core.wire.segments import chunk_id_of
from dynafs.errors import StoreError, StoreFull
from dynafs.local.storage.index.read_only_index import ReadOnlyIndex
from tests.support.waiting import until

BODY, KEY = os.urandom(50_000), b"b\0p"
CHUNK_ID = chunk_id_of(BODY)


@contextmanager
def descriptors_left(count):
    """Let this process open only so many more files."""
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    spare = [os.open("/", os.O_PATH) for _ in range(count + 1)]
    for one in spare:
        os.close(one)
    resource.setrlimit(resource.RLIMIT_NOFILE, (spare[-1] if count else 0, limits[1]))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)


def opened_with_fewest_descriptors(open_it):
    """Allow one more descriptor until a function succeeds. Return its result, and its errors until then."""
    errors = []
    for count in range(100):
        try:
            with descriptors_left(count):
                opened = open_it()
        except (StoreError, OSError) as error:
            errors.append(str(error).lower())
        else:
            assert errors
            return opened, errors
    raise AssertionError(errors[-1])


async def stored(box):
    await box.open().put_chunk(CHUNK_ID, b"1" * 16, KEY, BODY)
    await box.close()


@pytest.mark.everyday
async def test_a_put_does_not_quarantine_the_copy_that_it_cannot_open(posix_box, events):
    await stored(posix_box)
    store = posix_box.open()
    with descriptors_left(0), pytest.raises(StoreError) as caught:
        await store.put_chunk(CHUNK_ID, b"2" * 16, KEY, BODY)
    assert not [one for one in events if one["event"] == "chunk.quarantined"]
    assert f"{posix_box.path}/segments/00000001.segment: too many open files" in caught.value.message
    assert "ulimit -n" in caught.value.message
    assert await store.read_chunk(CHUNK_ID) == BODY


async def test_wherever_descriptors_run_out_in_a_start_nothing_is_called_damaged(posix_box):
    await stored(posix_box)
    store, errors = opened_with_fewest_descriptors(posix_box.open)
    assert [one for one in errors if "too many open files" not in one or "rebuild-index" in one] == []
    assert await store.read_chunk(CHUNK_ID) == BODY


@pytest.mark.everyday
async def test_offline_commands_do_not_find_an_index_damaged_that_they_cannot_open(posix_box, tmp_path):
    await stored(posix_box)
    index, errors = opened_with_fewest_descriptors(lambda: ReadOnlyIndex(posix_box.path / "index", scratch=tmp_path))
    with closing(index):
        assert (index.damage, index.chunk(CHUNK_ID) is not None) == ("", True)
    assert [one for one in errors if "too many open files" not in one] == []


async def test_an_index_that_cannot_flush_for_lack_of_descriptors_is_no_failed_disk(posix_box, tmp_path):
    store = posix_box.open()
    await store.put_fact("name", b"value")
    with descriptors_left(0):
        with pytest.raises(StoreError, match="ulimit -n"):
            store.snapshot_index(tmp_path / "copy")
        state = store.index_state()
    assert state == "obstructed"
    # No write is needed for that.
    await until(lambda: not store.index_state() and store.obstacle() is None)
    assert store.fact("name") == b"value"


@pytest.mark.everyday
async def test_a_quota_is_not_called_a_full_disk(posix_box, monkeypatch):
    store, real = posix_box.open(), os.open

    def over_quota(path, *arguments):
        if str(path).endswith(".segment"):
            raise OSError(errno.EDQUOT, os.strerror(errno.EDQUOT), str(path))
        return real(path, *arguments)

    monkeypatch.setattr(os, "open", over_quota)
    with pytest.raises(StoreFull, match=f"{posix_box.path}/segments/.*raise the quota"):
        await store.put_chunk(CHUNK_ID, b"1" * 16, KEY, BODY)
    monkeypatch.undo()
