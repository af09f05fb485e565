"""The parts of `tools/dev bench peers` whose mistakes would go unnoticed and change its figures."""

import os
import shutil
import threading
import time
import zlib
from itertools import islice
from xml.etree import ElementTree as ET

import msgspec
import pytest
from aiohttp import web

from tools.bench.machine import KIB, MIB, main_thread_s
from tools.bench.peers.__main__ import main
from tools.bench.peers.chart import chart
from tools.bench.peers.disk_cases import log_bodies
from tools.bench.peers.load import Load, request_once, run_for, write_once
from tools.bench.peers.refill import Mark, steady_bytes_per_s
from tools.bench.peers.results import CaseFailed, Results
from tools.bench.peers.rows import outcomes
from tools.bench.peers.tables import document

needs_wrk = pytest.mark.skipif(shutil.which("wrk") is None, reason="needs wrk")


@pytest.fixture
async def server():
    """Yield the URL of a server that refuses the path /refused, and the paths and bodies or ranges that it got."""
    received = []

    async def handle(request):
        if request.path == "/refused":
            return web.Response(status=503)
        received.append((request.path, request.headers.get("Range") or await request.content.read()))
        return web.Response()

    runner = web.ServerRunner(web.Server(handle))
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0).start()
    yield f"http://127.0.0.1:{runner.addresses[0][1]}", received
    await runner.cleanup()


@needs_wrk
@pytest.mark.parametrize(("size_bytes", "files"), [(KIB, 50), (3 * MIB, 7)])
async def test_a_fill_writes_each_file_once_and_no_mib_twice(server, size_bytes, files):
    url, received = server
    paths = [[f"/{node}/{number}" for number in range(files)] for node in range(2)]
    await write_once(Load("PUT", size_bytes, 4), [[url + path for path in own] for own in paths], 60)
    assert sorted(path for path, _ in received) == sorted(paths[0] + paths[1])
    assert {len(body) for _, body in received} == {size_bytes}
    pieces = [body[at : at + MIB] for _, body in received for at in range(0, size_bytes, MIB)]
    assert len(set(pieces)) == len(pieces)
    neighbours = b"".join(pieces)[:MIB]
    assert len(zlib.compress(neighbours)) > 0.95 * len(neighbours)


@needs_wrk
async def test_a_fill_with_a_refused_file_fails(server):
    url, _ = server
    with pytest.raises(CaseFailed, match="only 1 of 2 files"):
        await write_once(Load("PUT", KIB, 2), [[f"{url}/taken", f"{url}/refused"]], 60)


@needs_wrk
async def test_refused_requests_are_no_part_of_a_rate(server):
    served = await run_for(1, Load("PUT", KIB, 1), [[f"{server[0]}/refused"]])
    assert served.rate == 0
    assert served.failed > 0


@needs_wrk
async def test_uncached_ranges_are_read_once_each_at_their_offsets(server):
    url, received = server
    served, _ = await request_once(
        Load("GET", MIB, 2, 10), [[f"{url}/a?q=1#0", f"{url}/a#500", f"{url}/refused#7"]], 60
    )
    assert (served, sorted(received)) == (2, [("/a", "bytes=0-9"), ("/a", "bytes=500-509")])


def test_processor_time_is_compared_with_each_commit():
    results = Results()
    for system, cpu_ms in (("dynafs", 6), ("b", 12), ("a", 8)):
        results.add("put_16m_sealed", system, {"rate": 1, "cpu_ms": cpu_ms})
    assert "| a | b |\n| --- | ---: | ---: |\n| PUT 16 MiB, sealed peers | 0.75 | 0.50 |" in document(results)


def test_the_time_of_the_event_loop_is_shown_for_builds_of_dynafs_and_compared():
    results = Results(nodes=1)
    results.add("put_4k", "dynafs", {"rate": 110, "cpu_ms": 2, "loop_ms": 0.6})
    results.add("put_4k", "old", {"rate": 90, "cpu_ms": 2, "loop_ms": 1.5})
    results.add("put_4k", "seaweedfs", {"rate": 100, "cpu_ms": 3})
    tables = document(results)
    assert "| PUT 4 KiB, /s | 110 | 90.0 | 100 | 1.10 | 1x, met |" in tables
    assert "ms per request | dynafs | old |\n| --- | ---: | ---: |\n| PUT 4 KiB | 0.60 | 1.50 |" in tables
    assert "loop's time per request, relative to | old |\n| --- | ---: |\n| PUT 4 KiB | 0.40 |" in tables


def test_results_without_the_event_loop_or_a_number_of_nodes_still_load():
    saved = b'{"samples": {"put_4k": {"dynafs": [{"rate": 3, "cpu_ms": 1}], "minio": [{"rate": 2, "cpu_ms": 1}]}}}'
    tables = document(msgspec.json.decode(saved, type=Results))
    assert "| 1.50 | 2x, **missed** |" in tables
    assert "event loop" not in tables


def test_the_time_of_the_event_loop_leaves_out_other_threads():
    def work():
        while time.thread_time() < 0.1:
            pass

    before_s, worker = main_thread_s([os.getpid()]), threading.Thread(target=work)
    worker.start()
    worker.join()
    assert main_thread_s([os.getpid()]) - before_s < 0.05
    assert before_s > 0


@pytest.mark.parametrize(
    ("words", "cause"),
    [
        ("--one --cases put_4k,get_down", "a cluster is needed for get_down;"),
        ("--one --code", "need a cluster"),
        ("--tls", "need --one"),
        ("--only seaweedfs", "need --one"),
    ],
)
def test_options_that_do_not_go_together_are_refused(monkeypatch, capsys, words, cause):
    monkeypatch.setattr("sys.argv", ["peers", *words.split()])
    with pytest.raises(SystemExit):
        main()
    assert cause in capsys.readouterr().err


def test_logs_repeat_no_mib():
    pieces = [body[at : at + MIB] for body in islice(log_bodies(), 2) for at in range(0, len(body), MIB)]
    assert len(set(pieces)) == len(pieces) == 16


def results_of(case, field, **figures):
    results = Results()
    for system, turns in figures.items():
        for figure in turns:
            results.add(case, system, {field: figure, "failed": 0})
    return results


def test_a_ratio_divides_medians_by_the_best_peer_and_never_by_another_revision():
    (row,) = outcomes(
        results_of("put_128k", "rate", dynafs=[120, 10, 130], minio=[100], garage=[50, 900, 40], old=[500])
    )
    assert (row.best_peer, row.score(), row.is_met) == ("minio", 1.2, False)


def test_the_best_peer_of_a_cost_is_the_lowest_and_a_loss_is_below_one():
    results = results_of("disk_logs", "bytes_per_byte", dynafs=[1.0], minio=[1.5], garage=[0.25])
    (row,) = outcomes(results)
    assert (row.best_peer, row.score(), row.is_met) == ("garage", 0.25, False)
    assert "dynafs is behind in: disk use, JSON logs." in document(results)
    assert [bar.get("class") for bar in ET.fromstring(chart(results)).findall("{*}rect")] == ["page", "behind"]


def test_aims_of_latency_are_limits():
    results = Results()
    sample = {"get_p99_ms": 15, "usual_get_p99_ms": 10, "put_p99_ms": 90, "usual_put_p99_ms": 30}
    results.add("refill_load", "dynafs", sample)
    assert [(row.score(), row.is_met) for row in outcomes(results)] == [(1.5, True), (3, False)]


def test_one_failed_request_in_one_round_voids_the_ratio():
    results = results_of("put_4k", "rate", dynafs=[9, 9], minio=[1])
    results.add("put_4k", "dynafs", {"rate": 9, "failed": 1})
    assert outcomes(results)[0].score() is None
    assert results.has_failed


def test_a_peer_that_breaks_voids_its_row_and_no_other():
    results = results_of("put_4k", "rate", dynafs=[9], minio=[20], garage=[1])
    with results.attempt("minio", "put_4k"):
        raise SystemExit("no answer")
    for system, rate in (("dynafs", 6), ("minio", 3)):
        results.add("get_4k", system, {"rate": rate})
    assert [row.score() for row in outcomes(results)] == [None, 2]
    assert "put_4k, MinIO: SystemExit: no answer" in document(results)


@pytest.mark.parametrize(("now_ms", "costlier"), [([1.0, 2.1, 9.0], {}), ([1.25, 2.5, 1.0], {"put_4k": 1.25})])
def test_a_tenth_more_processor_time_than_an_earlier_commit_is_too_much(now_ms, costlier):
    results = results_of("put_4k", "cpu_ms", dynafs=now_ms, old=[1.0, 2.0, 4.0], minio=[0.1, 0.1, 0.1])
    for system, bytes_per_byte in (("dynafs", 3), ("old", 1)):
        results.add("disk_logs", system, {"bytes_per_byte": bytes_per_byte})
    assert results.costlier_than("old") == costlier


def test_the_steady_rate_of_a_refill_leaves_out_the_wait_before_it():
    marks = [Mark(0, 0), *(Mark(15 + second, 50 * second) for second in range(1, 21))]
    assert steady_bytes_per_s(marks) == 50
    assert steady_bytes_per_s([Mark(0, 0), Mark(15, 1000)]) == 0
