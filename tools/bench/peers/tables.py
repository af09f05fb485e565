"""Saved results as Markdown."""

from collections.abc import Iterable, Sequence

from tools.bench.peers.results import DYNAFS, PEERS, Results, Sample
from tools.bench.peers.rows import Outcome, outcomes

NAMES = {"minio": "MinIO", "garage": "Garage", "garage-fsync": "Garage, fsync", "seaweedfs": "SeaweedFS"}
#: {what a row is divided by: its name in a table}
BASES = {"write_rate": "the write rate of", "usual_get_p99_ms": "the usual", "usual_put_p99_ms": "the usual"}


def number(figure: float) -> str:
    """Return a figure with about three significant digits."""
    return f"{figure:,.{0 if figure >= 100 else 1 if figure >= 10 else 2}f}"


def document(results: Results) -> str:
    """Return the setup, all tables that have rows, and the notes on them."""
    found = outcomes(results)
    present = set[str]().union(*results.samples.values(), *results.errors.values())
    own = sorted((system for system in present if system not in PEERS), key=lambda system: (system != DYNAFS, system))
    systems = [*own, *(peer for peer in PEERS if peer in present)]
    compared = [one for one in found if one.row.versus == "peer"]
    rates = [one for one in found if one.row.field == "rate"]
    parts = (
        "\n".join(f"- {line}" for line in results.setup),
        _peer_table(compared, systems, results),
        _own_table([one for one in found if one.row.versus != "peer"], own, results),
        _cost_table(rates, systems, results),
        _ratio_table("CPU per request", "cpu_ms", rates, own[1:], results),
        _loop_table(rates, own),
        _ratio_table("event loop's time per request", "loop_ms", rates, own[1:], results),
        "\n".join(f"- {line}" for line in _notes(found, results)),
    )
    return "\n\n".join(filter(None, parts)) + "\n"


def table(heads: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    lines = [heads, ["---", *["---:"] * (len(heads) - 1)], *rows]
    return "\n".join(f"| {' | '.join(cells)} |" for cells in lines) if rows else ""


def _peer_table(found: list[Outcome], systems: list[str], results: Results) -> str:
    rows = []
    for one in found:
        score, figures = one.score(), (_figure(one, system, results) for system in systems)
        rows.append([f"{one.label}, {one.row.unit}", *figures, "" if score is None else f"{score:.2f}", _aim(one)])
    return table(["", *(NAMES.get(system, system) for system in systems), "ratio to the best peer", "aim"], rows)


def _own_table(found: list[Outcome], systems: list[str], results: Results) -> str:
    def cell(one: Outcome, system: str) -> str:
        figure, score, row = _figure(one, system, results), one.score(system), one.row
        if score is None:
            return figure
        if not row.versus:
            return f"{figure} {row.unit}"
        return f"{figure} {row.unit}: {score:.2f}x {BASES[row.versus]} {number(one.samples[system][row.versus])}"

    return table(["", *systems, "aim"], [[one.label, *(cell(one, s) for s in systems), _aim(one)] for one in found])


def _cost_table(found: list[Outcome], systems: list[str], results: Results) -> str:
    def cell(sample: Sample | None) -> str:
        return " / ".join(number(sample[f]) if f in sample else "-" for f in ("p99_ms", "cpu_ms")) if sample else ""

    rows = [
        [one.label, *(cell(one.samples.get(system)) for system in systems)]
        for one in found
        if any("cpu_ms" in sample for sample in one.samples.values())
    ]
    if results.peak_mib:
        rows.append(["peak MiB of a node", *(str(results.peak_mib.get(system, "")) for system in systems)])
    return table(["p99 ms / CPU ms per request", *(NAMES.get(system, system) for system in systems)], rows)


def _loop_table(found: list[Outcome], builds: list[str]) -> str:
    def cell(sample: Sample) -> str:
        return number(sample["loop_ms"]) if "loop_ms" in sample else ""

    rows = [[one.label, *(cell(one.samples.get(build, {})) for build in builds)] for one in found]
    return table(["event loop's ms per request", *builds], [row for row in rows if any(row[1:])])


def _ratio_table(title: str, field: str, found: list[Outcome], builds: list[str], results: Results) -> str:
    ratios = [results.cpu_ratios(build, field) for build in builds]
    rows = [
        [one.label, *(f"{each[one.row.case]:.2f}" if one.row.case in each else "" for each in ratios)]
        for one in found
        if any(one.row.case in each for each in ratios)
    ]
    return table([f"{title}, relative to", *builds], rows)


def _figure(one: Outcome, system: str, results: Results) -> str:
    sample = one.samples.get(system)
    if sample is None:
        return "error" if system in results.errors.get(one.row.case, {}) else ""
    return number(sample[one.row.field]) + (f" ({sample['failed']:.0f} failed)" if sample.get("failed") else "")


def _aim(one: Outcome) -> str:
    if one.row.aim is None:
        return ""
    aim = (
        f"{'at most ' if one.row.is_aim_a_limit else ''}{one.row.aim:g}{'x' if one.row.versus else ' ' + one.row.unit}"
    )
    return aim + {True: ", met", False: ", **missed**", None: ""}[one.is_met]


def _notes(found: list[Outcome], results: Results) -> Iterable[str]:
    """Yield what the tables have no column for."""
    if lost := [one.label for one in found if one.row.versus == "peer" and (one.score() or 1) < 1]:
        yield f"dynafs is behind in: {'; '.join(lost)}."
    for case in results.samples:
        for system, sample in results.summary(case).items():
            if note := _note(sample):
                yield f"{case}, {NAMES.get(system, system)}: {note}."
    for case, errors in results.errors.items():
        for system, reason in errors.items():
            yield f"{case}, {NAMES.get(system, system)}: {reason}"


def _note(sample: Sample) -> str:
    if sample.get("rest_s"):
        return f"{sample['at_first']:.2f} B/B after the last write, at rest {sample['rest_s']:.0f} s later"
    if "repaired_share" in sample:
        return f"{sample['repaired_share']:.0%} repaired after {sample['seconds']:.0f} s"
    if "refill_rate" in sample:
        rates = f"{number(sample['client_rate'])} requests a second, usually {number(sample['usual_client_rate'])}"
        return f"refill at {number(sample['refill_rate'])} MiB/s beside {rates}"
    if "write_rate" in sample:
        steady = f"; {number(sample['steady_rate'])} MiB/s between 10 and 90 %" if "steady_rate" in sample else ""
        return f"complete {sample['seconds']:.1f} s after the node's start{steady}"
    return ""
