"""The figures of a run, and their tables."""

from collections.abc import Iterable, Sequence
from statistics import median

import msgspec

PEERS = ("minio", "seaweedfs")
LABELS = {"minio": "MinIO", "seaweedfs": "SeaweedFS"}
#: A job is a tie if the ratio of its times is between these.
TIE_MIN, TIE_MAX = 0.9, 1.1


class Turn(msgspec.Struct):
    """One job at one store. cpu_s: of all nodes. loop_s: of the busiest event loop. fast_share: of the requests."""

    time_s: float
    cpu_s: float
    loop_s: float | None = None
    fast_share: float | None = None


class Results(msgspec.Struct):
    """What --json writes."""

    #: the machine, the options, and the versions of programs
    setting: dict[str, object]
    stores: list[str]
    #: {job: {store: a turn for each round}}
    turns: dict[str, dict[str, list[Turn]]] = {}
    #: {job: {build of dynafs: the best peer's time and processor time, divided by its own}}
    ratios: dict[str, dict[str, tuple[float | None, float | None]]] = {}
    #: {store: the peak resident memory of its largest node}
    peak_mib: dict[str, int] = {}
    failures: list[str] = []

    def add(self, job: str, store: str, turn: Turn) -> None:
        self.turns.setdefault(job, {}).setdefault(store, []).append(turn)
        medians = self.medians(job)
        if peers := [medians.pop(name) for name in PEERS if name in medians]:
            time_s, cpu_s = min(peer.time_s for peer in peers), min(peer.cpu_s for peer in peers)
            self.ratios[job] = {
                name: (_ratio(time_s, own.time_s), _ratio(cpu_s, own.cpu_s)) for name, own in medians.items()
            }

    def medians(self, job: str) -> dict[str, Turn]:
        return {
            store: Turn(
                median(turn.time_s for turn in turns),
                median(turn.cpu_s for turn in turns),
                _median_of_known(turn.loop_s for turn in turns),
                _median_of_known(turn.fast_share for turn in turns),
            )
            for store, turns in self.turns[job].items()
        }


def _ratio(peer_s: float, own_s: float) -> float | None:
    """A job may end within one tick of the processor's clock."""
    return round(peer_s / own_s, 3) if peer_s and own_s else None


def _median_of_known(figures: Iterable[float | None]) -> float | None:
    known = [figure for figure in figures if figure is not None]
    return median(known) if known else None


def markdown(results: Results) -> str:
    """Return the table of times, the counts of jobs won, tied and lost, and the table of processor figures."""
    compared = [name for name in results.stores if any(name in row for row in results.ratios.values())]
    setting = ", ".join(f"{name} {value}" for name, value in results.setting.items())
    scores = [_score(results, name) for name in compared]
    return "\n\n".join([setting, _times(results, compared), *scores, _costs(results)])


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Return a Markdown table with names in its first column, and figures in the others."""
    rule = ["---", *["---:"] * (len(head) - 1)]
    return "\n".join(f"| {' | '.join(row)} |" for row in (head, rule, *rows))


def _times(results: Results, compared: Sequence[str]) -> str:
    peers = [LABELS[name] for name in results.stores if name in PEERS]
    peer = peers[0] if len(peers) == 1 else "best peer"
    rows = []
    for job in results.turns:
        medians = results.medians(job)
        times = [_figure(medians[name].time_s) if name in medians else "failed" for name in results.stores]
        rows.append([f"`{job}`", *times, *(_figure(_time_ratio(results, job, name)) for name in compared)])
    return table(["time, s", *_labels(results), *(f"{peer} ÷ {name}" for name in compared)], rows)


def _time_ratio(results: Results, job: str, store: str) -> float | None:
    """Return the ratio as the table shows it, so that a reader arrives at the same score."""
    ratio, _ = results.ratios.get(job, {}).get(store, (None, None))
    return None if ratio is None else round(ratio, 2)


def _score(results: Results, store: str) -> str:
    """Count the jobs that a peer has finished. One that failed at this store is lost."""
    ratios = [_time_ratio(results, job, store) or 0 for job in results.ratios]
    won = sum(ratio > TIE_MAX for ratio in ratios)
    lost = sum(ratio < TIE_MIN for ratio in ratios)
    return f"{store} wins {won} of the {len(ratios)} jobs, ties in {len(ratios) - won - lost} and loses {lost}."


def _costs(results: Results) -> str:
    builds = [name for name in results.stores if name not in PEERS]
    details = [f"{figure} of {name}" for name in builds for figure in ("event loop", "fast path")]
    rows = []
    for job in results.turns:
        medians = results.medians(job)
        cells = [_figure(medians[name].cpu_s) if name in medians else "failed" for name in results.stores]
        for turn in map(medians.get, builds):
            cells += [_figure(turn.loop_s), _share(turn.fast_share)] if turn else ["-", "-"]
        rows.append([f"`{job}`", *cells])
    peaks = [str(results.peak_mib.get(name, "-")) for name in results.stores]
    rows.append(["peak MiB of a node", *peaks, *[""] * len(details)])
    return table(["processor time, s", *_labels(results), *details], rows)


def _labels(results: Results) -> list[str]:
    return [LABELS.get(name, name) for name in results.stores]


def cell(turn: Turn) -> str:
    """Return all figures of a turn, for the progress report."""
    loop = "" if turn.loop_s is None else f" (event loop {turn.loop_s:.2f} s, fast path {_share(turn.fast_share)})"
    return f"{turn.time_s:.2f} s, processor {turn.cpu_s:.2f} s{loop}"


def _figure(figure: float | None) -> str:
    return "-" if figure is None else f"{figure:.2f}"


def _share(share: float | None) -> str:
    return "-" if share is None else f"{100 * share:.0f} %"
