"""What the store derives from its records depends only on the records, and not on the writes that led to them."""

import asyncio
from itertools import product

import pytest

from dynafs.core.causality import Stamp
from dynafs.core.files import Record, Version, VersionKind
from dynafs.core.ring import file_hash
from dynafs.core.ring.keyspace import BRANCH_LEAVES, LEAF_COUNT, leaf_of
from dynafs.core.wire.records import encode_record, record_digest
from dynafs.local.storage.index.bucket_counts import COUNTED_SLICES
from tests.support.storage.machine import Machine, virtually

pytestmark = pytest.mark.everyday


def record_of(kind, size_bytes=0):
    return encode_record(Record.of({}, [Version(Stamp(1, "a"), kind, size_bytes=size_bytes, inline=bytes(size_bytes))]))


#: {record: the size of its file, None without one}. The empty one removes a record.
SIZES = {
    record_of(VersionKind.FILE, 1): 1,
    record_of(VersionKind.FILE, 10): 10,
    record_of(VersionKind.TOMBSTONE): None,
    b"": None,
}
#: {key: the records that it gets, in this order}
HISTORIES = {b"b\0%02d" % number: history for number, history in enumerate(product(SIZES, repeat=2))}
LAST = {key: history[-1] for key, history in HISTORIES.items()}


async def root_of(store):
    return await store.tree_sums("records", [0], LEAF_COUNT)


@pytest.mark.parametrize("is_one_commit", [False, True])
@virtually
async def test_tree_listing_and_usage_follow_every_pair_of_writes(is_one_commit):
    store = Machine().store
    for step in range(2):
        writing = asyncio.gather(*(store.put_record(key, history[step]) for key, history in HISTORIES.items()))
        if step or not is_one_commit:
            await writing

    files = {key[2:].decode(): SIZES[data] for key, data in LAST.items() if SIZES[data]}
    assert [row.path for row in (await store.list_records("b", "", "", b"", 99, is_live=True)).records] == list(files)
    assert await store.count_files(["b"], b"\1" * COUNTED_SLICES) == [(len(files), sum(files.values()))]
    for key, data in LAST.items():
        entries = await store.scan_leaves("records", [leaf_of(file_hash(key))], b"", 10)
        assert entries == ([(key, record_digest(data))] if data else [])

    copy = Machine().store
    await copy.put_new_records({key: data for key, data in LAST.items() if data})
    assert await root_of(store) == await root_of(copy) != [bytes(16)]


@virtually
async def test_recount_restores_a_branch_whose_sums_were_lost():
    machine = Machine()
    await machine.store.put_record(b"b\0p", b"record")
    right = await root_of(machine.store)
    batch = machine.platter.index.batch()
    for key, _ in machine.platter.index.scan("trees", b""):
        batch.delete("trees", key)
    machine.platter.index.apply(batch)

    store = machine.restart()
    assert await root_of(store) != right
    await store.recount_branch("records", leaf_of(file_hash(b"b\0p")) // BRANCH_LEAVES)
    assert await root_of(store) == right
