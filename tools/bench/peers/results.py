"""The figures of one run, as they are saved."""

import statistics
import sys
from collections.abc import Iterator
from contextlib import contextmanager

import msgspec

#: The system that all ratios are about.
DYNAFS = "dynafs"
PEERS = ("minio", "garage", "garage-fsync", "seaweedfs")
#: Most processor time of a request, relative to the commit that it is compared with.
CPU_RATIO_MAX = 1.10

#: One turn of one system: {field: figure}
Sample = dict[str, float]


class CaseFailed(Exception):
    """A system did not do what a case needs."""


class Results(msgspec.Struct):
    """setup: lines on command, machine and versions. samples: {case: {system: its turns}}. errors: {case: {system: why
    it has no figures}}. peak_mib: {system: peak resident memory of its largest node in the request cases}.
    nodes: of each system."""

    setup: list[str] = []
    samples: dict[str, dict[str, list[Sample]]] = {}
    errors: dict[str, dict[str, str]] = {}
    peak_mib: dict[str, int] = {}
    nodes: int = 3

    def add(self, case: str, system: str, sample: Sample) -> None:
        """Keep the figures of a turn, and show them as progress."""
        self.samples.setdefault(case, {}).setdefault(system, []).append(sample)
        figures = ", ".join(f"{field} {figure:.5g}" for field, figure in sample.items())
        print(f"{case:<15} {system:<13} {figures}", file=sys.stderr)

    @contextmanager
    def attempt(self, system: str, *cases: str) -> Iterator[None]:
        """Record an error for these cases instead of raising it, so that the run continues."""
        try:
            yield
        except (Exception, SystemExit) as error:  # noqa: BLE001  SystemExit: the code that starts clusters exits
            reason = " ".join(f"{type(error).__name__}: {error}".split())
            for case in cases:
                self.errors.setdefault(case, {})[system] = reason
                print(f"{case:<15} {system:<13} FAILED: {reason}", file=sys.stderr)

    def summary(self, case: str) -> dict[str, Sample]:
        """Return {system: the median of each field, but the sum of `failed`}, without systems that had an error."""
        return {
            system: {
                field: (sum if field == "failed" else statistics.median)([turn[field] for turn in turns])
                for field in turns[0]
            }
            for system, turns in self.samples.get(case, {}).items()
            if system not in self.errors.get(case, {})
        }

    def costlier_than(self, revision: str) -> dict[str, float]:
        """Return {case: ratio} where a request costs too much more processor time than it cost that revision."""
        return {case: ratio for case, ratio in self.cpu_ratios(revision).items() if ratio > CPU_RATIO_MAX}

    def cpu_ratios(self, revision: str, field: str = "cpu_ms") -> dict[str, float]:
        """Return {case: the processor time of a request to dynafs, divided by that of another build}.

        The ratio is the median of those within the rounds, because the machine's speed drifts between rounds.
        field: "cpu_ms" for all threads, "loop_ms" for the event loop.
        """
        ratios = {}
        for case, turns in self.samples.items():
            pairs = zip(turns.get(DYNAFS, ()), turns.get(revision, ()), strict=False)
            if rounds := [mine[field] / theirs[field] for mine, theirs in pairs if theirs.get(field)]:
                ratios[case] = statistics.median(rounds)
        return ratios

    @property
    def has_failed(self) -> bool:
        """Whether a case ended in an error, or a request to dynafs failed."""
        return bool(self.errors) or any(self.summary(case).get(DYNAFS, {}).get("failed") for case in self.samples)
