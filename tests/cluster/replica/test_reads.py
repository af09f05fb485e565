"""What a replica shows of its records: to quorum reads, listings, scans and comparisons of trees."""

import msgspec
import pytest

from dynafs.cluster.replica.records import CONTEXT_IN_HEAD_SIZE_BYTES_MAX
from dynafs.core.files import FileName
from dynafs.core.files.history.fields import History
from dynafs.core.ring import LEAF_COUNT, file_hash, leaf_of
from dynafs.core.wire.messages.bulk import ROWS_MAX
from dynafs.core.wire.messages.listings import (
    COUNTED_BUCKETS_MAX,
    COUNTED_SLICES,
    CountFiles,
    ListRanges,
    ListRecords,
    ReadRows,
)
from dynafs.core.wire.messages.records import ConfirmRecords, ReadRecord, ReadSummary, ScanRecords
from dynafs.core.wire.messages.trees import LEAVES_MAX, CompareRecords, CompareTrees, ReadLeaves
from dynafs.core.wire.records import decode_record, encode_context, encode_record, record_digest
from dynafs.errors import RequestInvalid
from tests.support.simulated.replicas import OK, UPLOAD, at, chunked_file, file, on_nodes, record, tombstone

pytestmark = pytest.mark.everyday

HELD = record(file(at(20)), seen=[at(10)])
DATA = encode_record(HELD)
DIGEST = record_digest(DATA)
LATER = encode_record(record(file(at(30))))
ALL_SLICES = b"\1" * COUNTED_SLICES


@on_nodes(1)
async def test_reads_show_the_durable_record_and_not_a_pending_one(replica):
    key = await replica.holding(HELD)
    replica.stall_disk(1)
    pending = replica.store.put_record(key, LATER)
    for whole in (False, True):
        for context in (False, True):
            answer = await replica.ask(ReadRecord(key, whole, context))
            assert answer.message.digest == DIGEST
            assert answer.message.context == (HELD.context if context else {})
            assert answer.body == (DATA if whole else b"")
    assert decode_record((await replica.ask(ReadSummary(key, 1, 1))).body).stamps == HELD.stamps
    rows = [(key, record_digest(LATER)), (key, DIGEST), (key, b""), (b"demo\0none", b""), (b"demo\0none", DIGEST)]
    for request in (CompareRecords(), ConfirmRecords(1, 1)):
        assert (await replica.ask(request, rows)).message.rows == [0, 2, 4]

    await pending
    assert (await replica.ask(ReadRecord(key))).message.digest == record_digest(LATER)


@on_nodes(1)
async def test_context_of_a_large_record_goes_into_the_body_if_that_is_free_and_accepted(replica):
    size_bytes = CONTEXT_IN_HEAD_SIZE_BYTES_MAX
    large = record(file(at(20), size_bytes=size_bytes, inline=bytes(size_bytes)))
    for held, whole, accepts, is_in_body in [
        (large, False, True, True),
        (large, False, False, False),
        (large, True, True, False),
        (HELD, False, True, False),
    ]:
        answer = await replica.ask(
            ReadRecord(await replica.holding(held), whole, context=True, context_in_body=accepts)
        )
        assert answer.message.digest == record_digest(encode_record(held))
        assert answer.message.context_in_body == is_in_body
        assert answer.body == encode_context(held.context) if is_in_body else answer.message.context == held.context


@on_nodes(1)
async def test_summaries_and_rows_leave_out_only_the_contents(replica):
    key = await replica.holding(record(file(at(20)), chunked_file(at(15), UPLOAD, bytes(32)), seen=[at(10)]))
    bare = record(file(at(20), inline=None), file(at(15), inline=None, upload_id=UPLOAD), seen=[at(10)])
    assert decode_record((await replica.ask(ReadSummary(key, 1, 1))).body) == bare
    assert (await replica.ask(ReadSummary(replica.new_key(), 1, 1))).body == b""
    answer = await replica.ask(ReadRows("demo"), ["none", FileName.from_key(key).path])
    assert msgspec.msgpack.decode(answer.body) == [b"", encode_record(bare)]


@on_nodes(1)
async def test_scan_returns_a_page_as_stored_without_contents_or_as_a_digest(replica):
    keys = [await replica.holding(HELD) for _ in range(3)]
    stored, brief, digest = [await replica.ask(ScanRecords(keys[0], 1, form)) for form in ("stored", "brief", "digest")]
    assert stored.message.after == brief.message.after == digest.message.after == keys[1]
    assert msgspec.msgpack.decode(stored.body) == [[keys[1], DATA]]
    assert digest.body == record_digest(stored.body)
    ((key, data),) = msgspec.msgpack.decode(brief.body)
    assert (key, decode_record(data).stamps) == (keys[1], HELD.stamps)
    assert not decode_record(data).newest.inline


@on_nodes(1)
async def test_listing_is_cut_to_the_nodes_limit_and_shows_markers_only_on_request(replica):
    rows_max = replica.services.settings.limits.listing_rows_max
    marker = record(tombstone(at(20), history=History(at(20).time, at(20).time, is_marker=True)))
    for path, held in [("a", marker), ("b", record(tombstone(at(20)))), *((f"c{one}", HELD) for one in range(9))]:
        await replica.holding(held, FileName("demo", path).key)
    files = [f"c{one}" for one in range(9)]
    for with_markers, paths in [(False, files), (True, ["a", *files])]:
        for limit, count in [(2, 2), (100, rows_max + 1)]:
            answer = await replica.ask(ListRecords("demo", "", "", b"", limit, with_markers=with_markers))
            assert [path for path, _ in msgspec.msgpack.decode(answer.body)] == paths[:count]
            assert not answer.message.is_end
        answer = await replica.ask(
            ListRanges("demo", with_markers=with_markers), [("", "", b"", 100), ("c8", "", b"", 2)]
        )
        pages = [([path for path, _ in rows], is_end) for rows, is_end in msgspec.msgpack.decode(answer.body)]
        assert pages == [(paths[:rows_max], False), (["c8"], True)]
    assert (await replica.ask(CountFiles(["other", "demo"]), ALL_SLICES)).message.counts == [(0, 0), (9, 9)]


@on_nodes(1)
async def test_durable_comparison_shows_the_ranges_with_a_pending_write_as_different(replica):
    key = await replica.holding(HELD)
    leaf = leaf_of(file_hash(key))

    async def differing(firsts, wrong=None, **fields):
        sums = await replica.store.tree_sums("records", firsts, 2)
        rows = [
            (first.to_bytes(2), bytes([1] * 16) if first == wrong else one)
            for first, one in zip(firsts, sums, strict=True)
        ]
        return (await replica.ask(CompareTrees("records", 2, **fields), rows)).message.rows

    async def digest(**fields):
        answer = await replica.ask(ReadLeaves("records", (leaf,), **fields))
        assert answer.message.is_end
        return dict(msgspec.msgpack.decode(answer.body))[key]

    assert await differing([leaf - 2, leaf, leaf + 2], is_durable=True) == []
    assert await differing([leaf - 2, leaf, leaf + 2], wrong=leaf + 2) == [2]
    assert await digest(is_durable=True) == DIGEST

    replica.stall_disk(3)
    replica.store.put_record(key, LATER)
    replica.node.disk.read = read_at_once
    assert await differing([leaf - 2, leaf, leaf + 2]) == []
    assert await differing([leaf - 2, leaf, leaf + 2], wrong=leaf - 2, is_durable=True) == [0, 1]
    assert await differing([leaf - 1], is_durable=True) == [0]
    assert await differing([leaf - 2, leaf + 1], is_durable=True) == []
    assert await differing([leaf + 1], is_durable=True) == []
    assert await digest(is_durable=True) == b""
    assert await digest() != b""


async def read_at_once(function, *arguments):
    return function(*arguments)


def ranges(*firsts, size_bytes=2):
    return [(first.to_bytes(size_bytes), bytes(16)) for first in firsts]


#: (a request at a limit, its body, the same beyond the limit, that body)
LIMITS = [
    (CompareTrees("chunks", 1), [], CompareTrees("other", 1), []),
    (CompareTrees("records", 1), [], CompareTrees("records", 0), []),
    (CompareTrees("records", LEAF_COUNT), [], CompareTrees("records", LEAF_COUNT + 1), []),
    (CompareTrees("records", 1), ranges(1), CompareTrees("records", 1), ranges(1) + ranges(2, size_bytes=3)),
    (CompareTrees("records", 1), ranges(1, 2, 3), CompareTrees("records", 1), ranges(1, 2, 2)),
    (ReadLeaves("chunks", (0,)), b"", ReadLeaves("other", (0,)), b""),
    (ReadLeaves("records", (0,)), b"", ReadLeaves("records", ()), b""),
    (ReadLeaves("records", (0, 1)), b"", ReadLeaves("records", (-1, 1)), b""),
    (ReadLeaves("records", (0, LEAF_COUNT - 1)), b"", ReadLeaves("records", (0, LEAF_COUNT)), b""),
    (ReadLeaves("records", (1, 2, 3)), b"", ReadLeaves("records", (1, 2, 2)), b""),
    (ReadLeaves("records", (*range(LEAVES_MAX),)), b"", ReadLeaves("records", (*range(LEAVES_MAX + 1),)), b""),
    (ReadRows("demo"), ["a"], ReadRows("demo"), [1]),
    (ReadRows("demo"), ["a"] * ROWS_MAX, ReadRows("demo"), ["a"] * (ROWS_MAX + 1)),
    (CountFiles(["a"]), ALL_SLICES, CountFiles(["a"]), ALL_SLICES[1:]),
    (CountFiles(["a"] * COUNTED_BUCKETS_MAX), ALL_SLICES, CountFiles(["a"] * (COUNTED_BUCKETS_MAX + 1)), ALL_SLICES),
]


@on_nodes(1)
async def test_requests_beyond_a_limit_are_refused(replica):
    for valid, valid_body, invalid, invalid_body in LIMITS:
        assert await replica.outcome(valid, valid_body) == OK, valid
        assert await replica.outcome(invalid, invalid_body) == RequestInvalid, invalid
