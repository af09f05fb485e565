"""What a routine walk costs, in rows and requests, and what it still finds."""

import asyncio

import msgspec
import pytest

from dynafs.core.causality import Stamp
from dynafs.core.files import FileName, Record, Version, VersionKind
from dynafs.core.wire.messages import references
from dynafs.core.wire.records import encode_record
from dynafs.errors import NameInvalid, RequestInvalid
from tests.support.file_requests import put
from tests.support.recovery.references import BODY, SINGLE, lose_references, references_of
from tests.support.rows_read import rows_read
from tests.support.waiting import until

#: No other job reads the index meanwhile.
OTHER_JOBS = ("anti-entropy", "collection", "compaction", "scrub", "checkpoint", "expiry", "lifecycle")
RECORD = encode_record(Record.of({}, [Version(Stamp(1, "fill"), VersionKind.FILE, bytes(16), 1, inline=b"x")]))


async def fill(cluster, numbers):
    store = cluster.nodes["n1"].store
    await asyncio.gather(*(store.put_record(FileName("demo", f"{one:06}").key, RECORD) for one in numbers))


async def walk(cluster, *, is_requested=False):
    """Return the rows that one walk of n1 reads, by family."""
    jobs = cluster.nodes["n1"].services.jobs.by_name
    for name in OTHER_JOBS:
        jobs[name].pause()
    job = jobs["walk"]
    await until(lambda: job.status.state == "idle")
    runs = job.status.runs
    with rows_read(cluster.rows("n1").index) as rows:
        job.run_now() if is_requested else job.run_soon()
        await until(lambda: job.status.runs > runs)
    return rows


async def test_unchanged_store_is_not_read_again(make_cluster, session) -> None:
    """Not after a restart either. Its file with a chunk is still confirmed, and a requested walk reads everything."""
    cluster = make_cluster(**SINGLE)
    await cluster.start()
    assert await put(session, cluster.file_url("demo/large"), BODY) == 201
    await fill(cluster, range(1000))
    await walk(cluster)
    few = (await walk(cluster)).total()
    await fill(cluster, range(1000, 10_000))
    await walk(cluster)
    await cluster.stop()
    await cluster.start()
    lose_references(cluster, "large")
    assert (await walk(cluster)).total() <= 2 * few
    assert references_of(cluster, "n1", "large")
    assert 10_000 < (await walk(cluster, is_requested=True))["records"] < 11_000


async def test_file_beyond_the_shortlist_is_confirmed(make_cluster, session, monkeypatch) -> None:
    for module in ("record_walk", "shortlist"):
        monkeypatch.setattr(f"dynafs.background.scrub.{module}.KEYS_MAX", 2)
    monkeypatch.setattr("dynafs.background.scrub.record_walk.PAGE_RECORDS", 1)
    cluster = make_cluster(**SINGLE)
    await cluster.start()
    for path in "abcd":
        assert await put(session, cluster.file_url(f"demo/{path}"), BODY) == 201
    await walk(cluster)
    lose_references(cluster, "d")
    await walk(cluster)
    assert references_of(cluster, "n1", "d")


async def test_malformed_confirmations_are_refused(cluster) -> None:
    call, key = cluster.nodes["n1"].services.cluster.call, FileName("demo", "f").key
    for row, error in (((bytes(47), key), RequestInvalid), ((bytes(48), b"demo\0\xfe"), NameInvalid)):
        with pytest.raises(error):
            await call("n1", references.ConfirmUploads(), msgspec.msgpack.encode([row]))
