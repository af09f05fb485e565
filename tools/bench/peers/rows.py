"""The rows of the comparison: which figure each one shows, what it is compared with, and its aim."""

from typing import Literal, NamedTuple

from tools.bench.peers.results import DYNAFS, PEERS, Results, Sample


class Row(NamedTuple):
    """label: may name fields of the sample in braces. versus: what the figure is divided by: that of the best peer,
    another field of the same sample, or nothing. aim: for that ratio, else for the figure. is_cost: less is better.

    A ratio to the best peer is above 1 when dynafs leads, also for a cost.
    """

    case: str
    label: str
    field: str = "rate"
    unit: str = "/s"
    aim: float | None = 1.0
    versus: Literal["peer", "write_rate", "usual_get_p99_ms", "usual_put_p99_ms", ""] = "peer"
    is_cost: bool = False

    @property
    def is_aim_a_limit(self) -> bool:
        """Whether the aim is a maximum rather than a minimum."""
        return self.is_cost and self.versus != "peer"


ROWS = (
    Row("put_4k", "PUT 4 KiB", aim=2),
    Row("put_128k", "PUT 128 KiB", aim=1.25),
    Row("put_1m", "PUT 1 MiB", aim=1.1),
    Row("put_16m", "PUT 16 MiB"),
    Row("get_4k", "GET 4 KiB"),
    Row("get_128k", "GET 128 KiB", aim=1.6),
    Row("get_1m", "GET 1 MiB"),
    Row("get_16m", "GET 16 MiB", aim=1.3),
    Row("get_cold", "GET 16 MiB, uncached"),
    Row("get_down", "GET 16 MiB, uncached, a node down"),
    Row("range_16k", "GET 16 KiB of 16 MiB, cached"),
    Row("range_cold", "GET 16 KiB of 16 MiB, uncached"),
    Row("list", "list {files:,.0f} files"),
    Row("folders", "list {files:,.0f} folders", aim=1.5),
    Row("delete", "DeleteObjects of {files:,.0f}", unit="files/s", aim=3),
    Row("disk_random", "disk use, random data", "bytes_per_byte", "B/B", None, is_cost=True),
    Row("disk_logs", "disk use, JSON logs", "bytes_per_byte", "B/B", is_cost=True),
    Row("heal_1m", "repair {files:,.0f} files of 1 MiB", unit="MiB/s", aim=None),
    Row("range_16k", "CPU of a 16 KiB range", "cpu_ms", "ms", 0.7, "", is_cost=True),
    Row("range_cold", "read from disk for an uncached range", "disk_kib", "KiB", None, "", is_cost=True),
    Row("put_1m_sealed", "PUT 1 MiB, sealed peers", aim=None, versus=""),
    Row("put_16m_sealed", "PUT 16 MiB, sealed peers", aim=None, versus=""),
    Row("put_many", "{files:.0f} concurrent uploads through one node", "rate", "MiB/s", None, ""),
    Row("put_many", "peak memory of a node during these", "peak_mib", "MiB", None, "", is_cost=True),
    Row("refill_1m", "refill {files:,.0f} files of 1 MiB", "rate", "MiB/s", 2, "write_rate"),
    Row("refill_128k", "refill {files:,.0f} files of 128 KiB", "rate", "MiB/s", 2, "write_rate"),
    Row("refill_1k", "refill {files:,.0f} files of 1 KiB", "rate", "files/s", 4, "write_rate"),
    Row("refill_delayed", "refill 1 MiB files, {delay_ms:.0f} ms between nodes", "rate", "MiB/s", None, "write_rate"),
    Row("refill_load", "GET p99 during a refill", "get_p99_ms", "ms", 2, "usual_get_p99_ms", is_cost=True),
    Row("refill_load", "PUT p99 during a refill", "put_p99_ms", "ms", 2, "usual_put_p99_ms", is_cost=True),
    Row("census", "census of {files:,.0f} files", "seconds", "s", 7, "", is_cost=True),
)
#: A single node has one aim: not to be behind the best peer.
ONE_NODE_ROWS = tuple(row._replace(aim=1.0 if row.versus == "peer" else None) for row in ROWS)
CASES = tuple(dict.fromkeys(row.case for row in ROWS))


class Outcome(NamedTuple):
    """A row with the figures of a run. samples: {system: its medians}."""

    row: Row
    samples: dict[str, Sample]
    has_peer_failed: bool

    @property
    def label(self) -> str:
        """The row's label, with the sizes of this run."""
        if self.samples or "{" not in self.row.label:
            return self.row.label.format_map(next(iter(self.samples.values()), {}))
        return self.row.case

    @property
    def best_peer(self) -> str | None:
        """None without peers, and if one of them failed: it might have been the best."""
        figures = {system: sample[self.row.field] for system, sample in self.samples.items() if system in PEERS}
        if not figures or self.has_peer_failed:
            return None
        return (min if self.row.is_cost else max)(figures, key=figures.__getitem__)

    def score(self, system: str = DYNAFS) -> float | None:
        """Return the number that the aim is about. None if a figure is missing or a request failed."""
        sample, row = self.samples.get(system), self.row
        if sample is None or sample.get("failed"):
            return None
        if not row.versus:
            return sample[row.field]
        if row.versus != "peer":
            return _divided(sample[row.field], sample[row.versus])
        if self.best_peer is None:
            return None
        mine, theirs = sample[row.field], self.samples[self.best_peer][row.field]
        return _divided(theirs, mine) if row.is_cost else _divided(mine, theirs)

    @property
    def is_met(self) -> bool | None:
        """Whether dynafs meets the aim. None without an aim or a score."""
        score, aim = self.score(), self.row.aim
        if score is None or aim is None:
            return None
        return score <= aim if self.row.is_aim_a_limit else score >= aim


def _divided(one: float, other: float) -> float | None:
    return one / other if other > 0 else None


def outcomes(results: Results) -> list[Outcome]:
    """Return the rows whose case was run."""
    return [
        Outcome(row, results.summary(row.case), any(peer in results.errors.get(row.case, {}) for peer in PEERS))
        for row in (ONE_NODE_ROWS if results.nodes == 1 else ROWS)
        if row.case in results.samples or row.case in results.errors
    ]
