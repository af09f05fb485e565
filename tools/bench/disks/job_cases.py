"""Background work of dynafs, from an empty page cache: census, walk, scrub, refill and conversion."""

import time

from tools.bench.disks.bench import FIRST, Bench, until_accepted
from tools.bench.disks.client import File, ask, probing
from tools.bench.disks.request_cases import SMALL
from tools.bench.disks.watching import (
    FINISH_S,
    Mark,
    Progress,
    gauge,
    jobs,
    loopback_bytes,
    rates,
    wait_until,
    with_health,
)
from tools.bench.machine import KIB, MIB, read_bytes
from tools.bench.peers.refill import WIPED, census, is_whole, wipe
from tools.bench.peers.results import CaseFailed, Sample
from tools.stress.disks.disk import Work

MB, LARGE = 1e6, 16 * MIB
#: The light load: GETs of one cached file.
GETS_PER_S = 50
#: A scrub has the same pace throughout, so this share of a job's time is enough.
SCRUB_SHARE = 1 / 3
#: Jobs give way for this long after a load, such as the one that wrote their files.
REST_S = 10


def small_files(bench: Bench) -> list[File]:
    """These are stored in the index."""
    return bench.files("small", {SMALL: 8000})


def large_files(bench: Bench) -> list[File]:
    files = bench.files("large", {128 * KIB: 3000, LARGE: 32})
    time.sleep(REST_S)
    return files


def record_job(bench: Bench, name: str) -> Sample:
    small_files(bench)
    bench.make_cold()
    bench.is_cold = False
    sample = with_health(bench, lambda: _run_job(bench, name, bench.options.job_seconds))
    del sample["read_mb"]
    return sample


def scrub(bench: Bench) -> Sample:
    large_files(bench)
    bench.evict()
    sample = with_health(bench, lambda: _run_job(bench, "scrub", SCRUB_SHARE * bench.options.job_seconds))
    read_mb = sample.pop("read_mb")
    return {"mb_per_s": read_mb / sample["seconds"], "seeks_per_mb": sample.pop("seeks") / read_mb, **sample}


def _run_job(bench: Bench, name: str, limit_s: float) -> Sample:
    """Run a job at the first node until it ends or the time is over. The figures are those of that node."""
    url, pid, disk = bench.dynafs.native_urls[0], bench.dynafs.cluster.processes["n1"].pid, bench.disks[0]
    before, work, read, began_s = jobs(url)[name], disk.work, read_bytes([pid]), time.monotonic()
    ask("POST", f"{url}/v1/jobs/{name}/start")
    wait_until(lambda: jobs(url)[name].runs > before.runs, limit_s)
    job = jobs(url)[name]
    sample = {
        "seconds": time.monotonic() - began_s,
        "items": job.items - before.items,
        "seeks": disk.work.since(work).seeks,
        "read_mb": (read_bytes([pid]) - read) / MB,
    }
    if job.failures > before.failures:
        raise CaseFailed(f"the {name} failed: {job.last_error}")
    ask("POST", f"{url}/v1/jobs/{name}/pause")
    return sample


def refill(bench: Bench, *, is_small: bool, has_load: bool) -> Sample:
    """Start the last node on an emptied disk. Rates count files, of which a node stores only half under a code.

    Progress is the records that it has merged, or the traffic between the nodes: files may be preallocated. The time
    ends when the data is back. The node's fixed wait before it serves reads is shorter than the refill of a real disk.
    """
    files, store = small_files(bench) if is_small else large_files(bench), bench.dynafs
    url = store.cluster.url(WIPED)
    names = ["refill", "fragments"] if store.is_coded and not is_small else ["refill"]
    bench.settle()
    bench.set_delays(are_on=False)
    bench.run(wipe(store))
    bench.evict()
    with probing([store.url("GET", FIRST.target)] if has_load else [], GETS_PER_S) as gets:
        sent, before = loopback_bytes(), bench.work
        progress = Progress(
            bench,
            lambda: jobs(url)["refill"].items if is_small else loopback_bytes() - sent,
            lambda: _have_worked(url, *names),
        )
        with bench.real_starts():
            bench.run(store.cluster.launch(WIPED, source=store.source))
        until_accepted("GET", f"{url}/healthz")
        sample = with_health(bench, progress.measure)
        work = bench.work.since(before)
    marks = progress.finish()
    log = store.cluster.log(WIPED)
    if not wait_until(lambda: b"node.refilled" in log.read_bytes() and not gauge(url, "fragments_refilling"), FINISH_S):
        raise CaseFailed(f"the node serves no reads {FINISH_S} s after its refill")
    _check_whole(bench, len(files))
    if has_load:
        sample["get_ms"] = max(gets.times_ms)
    if is_small:
        return rates(marks, "files", len(files)) | sample
    total_mb = sum(file.size_bytes for file in files) / MB
    return _in_mb(marks, total_mb, work) | sample


def _have_worked(url: str, *names: str) -> bool:
    return all(
        job.runs and job.items + job.mended and job.state == "idle" for job in jobs(url).values() if job.name in names
    )


def conversion(bench: Bench) -> Sample:
    """Turn on 4+2. The time runs from the first node's start to the last one's end; rates count the codable files."""
    files, urls = large_files(bench), bench.dynafs.native_urls

    def is_converted(url: str) -> bool:
        return _have_worked(url, "conversion") and not gauge(url, "conversion_left_bytes")

    bench.evict()
    bench.run(bench.dynafs.turn_code_on())
    if not wait_until(
        lambda: any(one.items or one.state == "busy" for one in (jobs(url)["conversion"] for url in urls)), FINISH_S
    ):
        raise CaseFailed(f"no conversion began within {FINISH_S} s")
    sent, before = loopback_bytes(), bench.work
    progress = Progress(bench, lambda: loopback_bytes() - sent, lambda: all(map(is_converted, urls)))
    sample, work = with_health(bench, progress.measure), bench.work.since(before)
    marks = progress.finish()
    _check_whole(bench, len(files))
    total_mb = sum(file.size_bytes for file in files if file.size_bytes == LARGE) / MB
    return _in_mb(marks, total_mb, work) | sample


def _in_mb(marks: list[Mark], total_mb: float, work: Work) -> Sample:
    done_mb = total_mb * marks[-1].amount
    return rates(marks, "mb", total_mb) | {
        "seeks_per_mb": work.seeks / done_mb,
        "flushes_per_mb": work.flushes / done_mb,
    }


def _check_whole(bench: Bench, files: int) -> None:
    report = bench.run(census(bench.dynafs, FINISH_S, is_deep=False))
    if not is_whole(report, files):
        raise CaseFailed(f"afterwards a census misses copies: {report['lacking'][:1]}, silent: {report['silent']}")
