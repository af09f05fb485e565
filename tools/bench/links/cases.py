"""The rows of the tables, and which of them a profile has."""

from collections.abc import Callable
from typing import NamedTuple

from tools.bench.links.measuring import LARGE, SMALL, Bench
from tools.bench.links.results import Result
from tools.bench.links.stores import Contender
from tools.bench.machine import KIB, MIB
from tools.stress.links.profiles import PROFILES


class Case(NamedTuple):
    """round_trips, size_bytes: what any store needs between its nodes, and what it stores. is_coded: whether the
    code 4+2 is measured too."""

    measure: Callable[[Bench], Result]
    round_trips: int = 1
    size_bytes: int = 0
    is_coded: bool = False


#: The last row of every table.
PEAK_MEMORY = "peak_mib_of_node_1"
CASES = {
    "idle_kib_per_min": Case(Bench.idle, 0),
    "put_4k": Case(lambda bench: bench.put(SMALL), 1, SMALL),
    "put_pausing": Case(Bench.put_pausing, 1, SMALL),
    "get_4k": Case(lambda bench: bench.on_files("GET")),
    "head_4k": Case(lambda bench: bench.on_files("HEAD")),
    "overwrite": Case(lambda bench: bench.on_files("PUT", SMALL, rest_s=1.1), 1, SMALL),
    "delete": Case(lambda bench: bench.on_files("DELETE")),
    "put_if_absent": Case(lambda bench: bench.put(SMALL, {"if-none-match": "*"}), 2, SMALL),
    "put_versioned": Case(Bench.put_versioned, 2, SMALL),
    "copy_1m": Case(Bench.copy, 2),
    "list_300": Case(Bench.listing),
    "multipart_calls": Case(Bench.multipart_calls, 4, SMALL),
    "put_128k": Case(lambda bench: bench.put(128 * KIB), 1, 128 * KIB),
    "put_1m": Case(lambda bench: bench.put(MIB), 1, MIB),
    "put_8m": Case(lambda bench: bench.together(1, 8 * MIB), 1, 8 * MIB, is_coded=True),
    "four_puts_4m": Case(lambda bench: bench.together(4, 4 * MIB), 1, 16 * MIB, is_coded=True),
    "put_64m": Case(Bench.put_large, 1, LARGE, is_coded=True),
    "multipart_64m": Case(lambda bench: bench.put_large(is_in_parts=True), 4, LARGE, is_coded=True),
    "get_64m": Case(Bench.get_large, is_coded=True),
    "get_steady": Case(Bench.get_remotely, 0, is_coded=True),
    "get_pausing": Case(lambda bench: bench.get_remotely(8 * MIB), 0, is_coded=True),
    "get_pausing_often": Case(lambda bench: bench.get_remotely(2 * MIB), 0, is_coded=True),
    "p99_beside_upload": Case(Bench.beside_upload, 1, SMALL),
    "stream_1m": Case(Bench.stream, 1, MIB),
    "blackhole_1m": Case(lambda bench: bench.stream(is_third_cut_off=True), 1, MIB),
    PEAK_MEMORY: Case(Bench.peak_memory, 0, is_coded=True),
}
_ON_FAST_LINKS = [
    "put_4k", "get_4k", "head_4k", "overwrite", "delete", "put_if_absent", "put_versioned", "copy_1m", "list_300",
    "multipart_calls", "put_128k", "put_1m", "put_64m", "get_64m", "multipart_64m",
]  # fmt: skip
_ON_SLOW_LINKS = ["put_4k", "put_8m", "four_puts_4m"]
USUAL_CASES = {
    "sites": [*_ON_FAST_LINKS, "put_pausing", "p99_beside_upload", "blackhole_1m"],
    "far": [*_ON_FAST_LINKS, "put_pausing", "stream_1m"],
    "lan": [*_ON_FAST_LINKS, "p99_beside_upload"],
    "home": [*_ON_SLOW_LINKS, "multipart_64m", "get_64m"],
    "thin": _ON_SLOW_LINKS,
    "lossy": _ON_SLOW_LINKS,
    "remote": ["put_4k", "get_steady", "get_pausing"],
}
NOT_IN_GARAGE = ("put_if_absent", "put_versioned")
#: The client of these cases is on a fourth host. Only dynafs runs them.
WITH_CLIENT_HOST = ("get_steady", "get_pausing", "get_pausing_often")


class Run(NamedTuple):
    """The cases to measure on one profile."""

    profile: str
    cases: list[str]

    def cases_of(self, contender: Contender) -> list[str]:
        """Return those that apply to a store."""
        lacking: tuple[str, ...] = () if contender.source else WITH_CLIENT_HOST
        if contender.name == "garage":
            lacking += NOT_IN_GARAGE
        cases = [
            name for name in self.cases if name not in lacking and (CASES[name].is_coded or not contender.is_coded)
        ]
        return [] if cases == [PEAK_MEMORY] else cases

    def limit_ms(self, name: str) -> float | None:
        """Return the time that the links alone take for a case; None if the links between nodes set no limit."""
        case, profile = CASES[name], PROFILES[self.profile]
        if not case.round_trips:
            return None
        return profile.limit_ms(case.round_trips, case.size_bytes, is_third_cut_off=name == "blackhole_1m")


def parse_run(word: str) -> Run:
    """Parse PROFILE[:CASE,...]. Raises ValueError."""
    profile, _, chosen = word.partition(":")
    if profile not in PROFILES:
        raise ValueError(f"no profile {profile!r}; choose from {', '.join(PROFILES)}")
    cases = chosen.split(",") if chosen else USUAL_CASES[profile]
    if unknown := [name for name in cases if name not in CASES]:
        raise ValueError(f"no case {unknown[0]!r}; choose from {', '.join(CASES)}")
    return Run(profile, list(dict.fromkeys([*cases, PEAK_MEMORY])))
