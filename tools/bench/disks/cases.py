"""The rows of the tables, in the order in which they run, and the stores that run them."""

from collections.abc import Callable, Sequence
from functools import partial
from typing import NamedTuple

from tools.bench.disks import index_cases, job_cases, request_cases, viewer_cases, wear_cases
from tools.bench.disks.bench import Bench
from tools.bench.disks.request_cases import SMALL
from tools.bench.links.stores import Contender
from tools.bench.machine import KIB, MIB
from tools.bench.peers.results import Sample

GARAGE, IDLE, LARGE_INDEX = "garage-fsync", "idle", "index 10x its cache"
PEERS = ("minio", GARAGE)
SIZES = {"4k": (SMALL, "4 KiB"), "1m": (MIB, "1 MiB"), "16m": (16 * MIB, "16 MiB"), "64m": (64 * MIB, "64 MiB")}


class Case(NamedTuple):
    """stock: the size of the files that it reads. All are written before the first case, which saves restarts."""

    label: str
    measure: Callable[[Bench], Sample]
    stock: int = 0


def _loads(method: str, *more: tuple[str, int]) -> dict[str, Case]:
    cases = {}
    for size, clients in (*((size, clients) for size in ("4k", "1m", "16m") for clients in (1, 16)), *more):
        size_bytes, words = SIZES[size]
        title, measure, stock = (
            ("PUT", request_cases.put, 0) if method == "put" else ("cold GET", request_cases.get, size_bytes)
        )
        cases[f"{method}_{size}_{clients}"] = Case(
            f"{title} {words}, {clients}", partial(measure, size_bytes=size_bytes, clients=clients), stock
        )
    return cases


def _refills(kind: str) -> dict[str, Case]:
    measure, label = partial(job_cases.refill, is_small=kind == "small"), f"refill of {kind} files"
    return {
        f"refill_{kind}_alone": Case(label, partial(measure, has_load=False)),
        f"refill_{kind}_load": Case(
            f"{label} beside {job_cases.GETS_PER_S} GETs a second", partial(measure, has_load=True)
        ),
    }


#: {group: its cases}. The cases of a group share a cluster, so those that change its settings come last.
GROUPS = {
    "put": _loads("put", ("16m", 64)),
    "cold": {
        "start": Case("cold start, s", request_cases.start, SMALL),
        "page": Case("cold page of 1,000 files, s", request_cases.page, SMALL),
        **_loads("get", ("64m", 4)),
    },
    "small": {
        "folders": Case("cold listing of folders", index_cases.folders),
        "census": Case("census", partial(job_cases.record_job, name="census")),
        "walk": Case("walk", partial(job_cases.record_job, name="walk")),
        **_refills("small"),
        "index_page": Case(f"{LARGE_INDEX}, page of 1,000 files", index_cases.large_page),
        "index_folders": Case(f"{LARGE_INDEX}, listing of folders", index_cases.large_folders),
        **{
            f"index_{method}_{clients}": Case(
                f"{LARGE_INDEX}, {method.upper()} 4 KiB, {clients}", partial(measure, clients=clients)
            )
            for method, measure in (("get", index_cases.large_get), ("put", index_cases.large_put))
            for clients in (1, 16)
        },
    },
    "large": {
        "scrub": Case("scrub", job_cases.scrub),
        **_refills("large"),
        "conversion": Case("conversion to 4+2", job_cases.conversion),
    },
    "films": {
        "viewers": Case(f"{viewer_cases.VIEWERS} viewers at {viewer_cases.MBIT_PER_S} Mbit/s", viewer_cases.viewers),
    },
    "wear": {
        "wear_1m": Case("files of 1 MiB", partial(wear_cases.amplification, size_bytes=MIB, count=100)),
        "wear_4k": Case("files of 4 KiB", partial(wear_cases.amplification, size_bytes=SMALL, count=8000)),
        "wear_60k": Case("files of 60 KiB", partial(wear_cases.amplification, size_bytes=60 * KIB, count=2000)),
    },
    IDLE: {IDLE: Case("idle", wear_cases.idle)},
}
CASES = {name: case for group in GROUPS.values() for name, case in group.items()}
WITH_PEERS = (*GROUPS["put"], *GROUPS["cold"])
#: These take Garage minutes.
SLOW_IN_GARAGE = ("put_16m_16", "put_16m_64")


def named(word: str) -> list[str]:
    """Return the cases of a group, or those whose names begin with these whole words."""
    return list(GROUPS.get(word) or (name for name in CASES if f"{name}_".startswith(f"{word}_")))


def cases_of(contender: Contender, words: Sequence[str]) -> list[str]:
    """Return the cases that a store runs when the command line has these words."""
    chosen = {name for word in words for name in named(word)} or set(CASES)
    if not contender.source:
        chosen &= set(WITH_PEERS)
    if contender.is_coded:
        chosen = chosen - {"conversion"} if words else {*WITH_PEERS, IDLE} - {"put_16m_64"}
    if contender.name == GARAGE:
        chosen -= set(SLOW_IN_GARAGE) - set(words)
    return [name for name in CASES if name in chosen]
