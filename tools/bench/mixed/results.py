"""The figures of a run, and their tables."""

from collections.abc import Sequence
from statistics import median

import msgspec

from tools.bench.deployed.results import LABELS, PEERS, table

#: {scheme: the title of its tables}
SCHEMES = {"https": "TLS", "http": "plain HTTP"}
#: The stores that run this checkout.
BUILDS = ("dynafs", "dynafs-4+2")


class Turn(msgspec.Struct):
    """One load at one store. cpu_ms: of all nodes, per operation. loop_ms: the same of the busiest event loop."""

    operations_per_s: float
    cpu_ms: float
    slowest_ms: float
    loop_ms: float | None = None


class Results(msgspec.Struct):
    """What --json writes."""

    #: the machine, the options, and the versions of programs
    setting: dict[str, object]
    stores: list[str]
    #: the earlier commits among the stores
    against: list[str] = []
    #: {scheme: {load: {store: a turn for each round, or None where it failed}}}
    turns: dict[str, dict[str, dict[str, list[Turn | None]]]] = {}
    failures: list[str] = []

    def add(self, scheme: str, load: str, store: str, turn: Turn | None) -> None:
        stores = self.turns.setdefault(scheme, {}).setdefault(load, {})
        stores.setdefault(store, []).append(turn)

    def medians(self, scheme: str, load: str) -> dict[str, Turn]:
        """Leaves out a store that failed in any round: wrong responses must not earn a figure."""
        stores = self.turns[scheme][load]
        return {store: _median(list(filter(None, turns))) for store, turns in stores.items() if None not in turns}

    def pairs(self) -> list[tuple[str, str]]:
        """Return each build of this checkout with each store that it is compared with."""
        pairs = []
        for build in (name for name in self.stores if name in BUILDS):
            earlier = [build.replace("dynafs", revision) for revision in self.against]
            pairs += [(build, other) for other in (*PEERS, *earlier) if other in self.stores]
        return pairs


def _median(turns: Sequence[Turn]) -> Turn:
    loops_ms = [turn.loop_ms for turn in turns if turn.loop_ms is not None]
    return Turn(
        median(turn.operations_per_s for turn in turns),
        median(turn.cpu_ms for turn in turns),
        median(turn.slowest_ms for turn in turns),
        median(loops_ms) if loops_ms else None,
    )


def markdown(results: Results) -> str:
    """Return a table of rates and a table of costs for each scheme."""
    parts = [", ".join(f"{name} {value}" for name, value in results.setting.items())]
    for scheme in results.turns:
        parts += [_rates(results, scheme), _costs(results, scheme)]
    return "\n\n".join(parts)


def _rates(results: Results, scheme: str) -> str:
    pairs = results.pairs()
    rows = []
    for load in results.turns[scheme]:
        rates = {store: turn.operations_per_s for store, turn in results.medians(scheme, load).items()}
        cells = [figure(rates[store]) if store in rates else "failed" for store in results.stores]
        ratios = [_ratio(rates.get(build), rates.get(other)) for build, other in pairs]
        rows.append([f"`{load}`", *cells, *ratios])
    head = [f"{SCHEMES[scheme]}: operations per second", *map(_label, results.stores)]
    head += [f"{build} ÷ {_label(other)}" for build, other in pairs]
    return table(head, rows)


def _costs(results: Results, scheme: str) -> str:
    rows = []
    for load in results.turns[scheme]:
        medians = results.medians(scheme, load)
        turns = [medians.get(store) for store in results.stores]
        processor = [_processor(turn) if turn else "failed" for turn in turns]
        slowest = [f"{turn.slowest_ms:.0f}" if turn else "failed" for turn in turns]
        rows.append([f"`{load}`", *processor, *slowest])
    head = [f"{SCHEMES[scheme]}: processor ms per operation (event loop)", *map(_label, results.stores)]
    head += [f"slowest request of {_label(store)}, ms" for store in results.stores]
    return table(head, rows)


def progress(turn: Turn) -> str:
    """Return all figures of a turn in one line."""
    return f"{figure(turn.operations_per_s)}/s, processor {_processor(turn)} ms, slowest {turn.slowest_ms:.0f} ms"


def figure(value: float) -> str:
    """Return three significant digits, or all before the point. The loads differ by four orders of magnitude."""
    return f"{value:.0f}" if value >= 100 else f"{value:.3g}"


def _processor(turn: Turn) -> str:
    loop = "" if turn.loop_ms is None else f" ({figure(turn.loop_ms)})"
    return figure(turn.cpu_ms) + loop


def _ratio(own: float | None, other: float | None) -> str:
    return f"{own / other:.2f}" if own and other else "-"


def _label(store: str) -> str:
    return LABELS.get(store, store)
