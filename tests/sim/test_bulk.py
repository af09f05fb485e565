"""A census and a refill work on pages of records."""

import asyncio

import msgspec
import pytest

from dynafs.core.causality import Stamp
from dynafs.core.files import FileName, Record, VersionKind
from dynafs.core.wire.records import encode_record
from dynafs.errors import StoreFailed
from dynafs.sim.environment.caps import capped
from dynafs.sim.scenarios.stage import until
from tools.bench.counted_cluster import with_cluster

FILES = 600
PATHS = [f"{number:05}" for number in range(FILES)]


def test_census_of_equal_nodes_reads_each_copy_once_and_sends_none():
    async def test(cluster):
        await cluster.fill("demo", PATHS)
        await cluster.fill("demo", ["gone"], VersionKind.TOMBSTONE)
        work = await cluster.count(cluster.run("census", "n1"))
        report = cluster.services.census.report
        assert (report.files, report.deleted, report.is_whole) == ({3: FILES}, 1, True)
        assert max(work.rows.values()) < 1.1 * FILES
        assert max(work.received_bytes["n2"], work.received_bytes["n3"]) < 1000
        # Its own copy counts as received.
        own = cluster.world.nodes["n1"].platter.index.tables["records"]
        assert work.received_bytes["n1"] < 1.2 * sum(len(key) + len(data) for key, data in own.items())

    with_cluster(3, test)


@pytest.mark.parametrize("damaged", [["n1"], ["n2"], ["n1", "n2", "n3"]], ids="+".join)
def test_census_names_the_nodes_with_a_damaged_record(damaged):
    async def test(cluster):
        await cluster.fill("demo", PATHS[:20])
        for node in damaged:
            records, key = cluster.world.nodes[node].platter.index.tables["records"], FileName("demo", PATHS[9]).key
            records[key] = records[key][:-1] + b"?"
        await cluster.run("census", "n1")
        assert cluster.services.census.report.silent == dict.fromkeys(damaged, "store_corrupt")

    with_cluster(3, test)


def test_census_shows_its_progress():
    async def test(cluster):
        await cluster.fill("demo", PATHS)
        status, seen = cluster.services.census.job.status, set()
        census = asyncio.ensure_future(cluster.run("census", "n1"))
        await until(lambda: seen.add(status.progress) or census.done())
        assert any(0.3 < one < 0.7 for one in seen - {None})

    with capped({"STEP_S": 0, "SLICE_RECORDS": 50, "LEAVES_MAX": 1 << 14}):
        with_cluster(3, test)


def test_refill_reads_each_record_at_one_source():
    async def test(cluster):
        await cluster.fill("demo", PATHS)
        nodes, scanned = cluster.world.nodes, []
        for node in (nodes["n1"], nodes["n2"]):

            async def scan(after, limit, scan_records=node.store.scan_records):
                page = await scan_records(after, limit)
                scanned.extend(page.rows)
                return page

            node.store.scan_records = scan
        await cluster.replace_disk("n3")
        for family in ("records", "live", "by_partition", "trees"):
            assert nodes["n3"].platter.index.tables[family] == nodes["n1"].platter.index.tables[family]
        assert FILES <= len(scanned) < 1.2 * FILES

    with capped({"PAGE_RECORDS": 50, "LEAVES_MAX": 1 << 12}):
        with_cluster(3, test)


def test_records_below_a_promise_and_second_copies_are_left_to_the_merge():
    async def test(cluster):
        store, version = cluster.world.nodes["n1"].store, cluster.version()
        data = encode_record(Record.of({}, [version]))
        free, promised = (FileName("demo", path).key for path in ("free", "promised"))
        await store.put_promise(promised, msgspec.msgpack.encode(Stamp(version.stamp.time + 1, "n2")))
        rows = [(free, data), (free, data), (promised, data)]
        async with store.watch_keys([free, promised]) as taken:
            write, rest = cluster.services.record_service.adopt(rows, taken)
            assert (rest, free in taken) == (rows[1:], True)
        assert (store.read_record(free), store.latest_record(free)) == (b"", data)
        await write
        assert (store.read_record(free), store.read_record(promised)) == (data, b"")

    with_cluster(3, test)


def test_refill_resumes_the_range_of_a_failing_source_at_another():
    async def test(cluster):
        await cluster.fill("demo", PATHS)
        nodes, scanned = cluster.world.nodes, {"n1": [], "n2": []}
        for name, pages in scanned.items():

            async def scan(after, limit, scan_records=nodes[name].store.scan_records, pages=pages, name=name):
                if name == "n2" and len(pages) == 2:
                    pages.append([])
                    raise StoreFailed("a read has failed")
                page = await scan_records(after, limit)
                pages.append(page.rows)
                return page

            nodes[name].store.scan_records = scan
        await cluster.replace_disk("n3")
        assert nodes["n3"].platter.index.tables["records"] == nodes["n1"].platter.index.tables["records"]
        assert [] in scanned["n2"]
        assert FILES <= nodes["n3"].services.jobs["refill"].status.mended < 1.2 * FILES

    with capped({"PAGE_RECORDS": 50, "LEAVES_MAX": 1 << 12}):
        with_cluster(3, test)
