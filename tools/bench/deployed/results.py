"""The figures of a run, and their tables."""

from collections.abc import Iterable, Sequence
from statistics import median

import msgspec

PEERS = ("minio", "seaweedfs")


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
    """Return one table, with a row for each job."""
    compared = [name for name in results.stores if any(name in row for row in results.ratios.values())]
    head = ["s / processor s (loop s, fast path)", *results.stores, *(f"best peer ÷ {name}" for name in compared)]
    rows: list[Sequence[str]] = [head, ["---", *["---:"] * (len(head) - 1)]]
    for job in results.turns:
        medians, ratios = results.medians(job), results.ratios.get(job, {})
        cells = [cell(medians[name]) if name in medians else "failed" for name in results.stores]
        rows.append([f"`{job}`", *cells, *(_figures(ratios.get(name, [None])) for name in compared)])
    peaks = [str(results.peak_mib.get(name, "-")) for name in results.stores]
    rows.append(["peak MiB of a node", *peaks, *[""] * len(compared)])
    setting = ", ".join(f"{name} {value}" for name, value in results.setting.items())
    return "\n".join([setting, "", *(f"| {' | '.join(row)} |" for row in rows)])


def cell(turn: Turn) -> str:
    """Return the figures of a turn as the table shows them."""
    share = "" if turn.fast_share is None else f", {100 * turn.fast_share:.0f} %"
    return _figures([turn.time_s, turn.cpu_s]) + ("" if turn.loop_s is None else f" ({turn.loop_s:.2f}{share})")


def _figures(figures: Iterable[float | None]) -> str:
    return " / ".join("-" if figure is None else f"{figure:.2f}" for figure in figures)
