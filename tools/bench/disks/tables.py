"""The results as Markdown."""

from collections.abc import Callable, Sequence
from functools import partial

from tools.bench.disks.cases import CASES, PEERS, WITH_PEERS
from tools.bench.links.stores import OWN
from tools.bench.peers.results import Results, Sample
from tools.bench.peers.tables import NAMES, number, table

COUNTS = ("seeks", "flushes", "read_kib", "written_kib")
#: {a figure of dynafs alone: its label}, in the order of the rows. The others are only in the JSON.
FIGURES = {
    "rate": "requests a second", "mb_per_s": "MB/s", "steady_mb_per_s": "MB/s between 10 and 90 %",
    "files_per_s": "files a second", "steady_files_per_s": "files a second between 10 and 90 %",
    "seconds": "seconds", "percent": "% done in that time", "items": "items checked", "disk_ms": "ms of disk time",
    "writes": "writes", "reads": "reads", "seeks": "seeks", "flushes": "flushes", "read_kib": "KiB read",
    "seeks_per_mb": "seeks per MB", "flushes_per_mb": "flushes per MB", "rest_s": "longest rest of all disks, s",
    "written_per_byte": "bytes written per byte", "healthz_ms": "worst `/healthz`, ms", "get_ms": "worst GET, ms",
    "start_s": "slowest start, s", "lag_s": "longest lag, s", "put_ms": "median PUT beside them, ms",
}  # fmt: skip


def document(results: Results, stores: Sequence[str]) -> str:
    """Return the setup, all tables that have rows, and the errors."""
    ran = [case for case in CASES if case in results.samples or case in results.errors]
    shared = [case for case in ran if case in WITH_PEERS]
    own = [case for case in ran if case not in WITH_PEERS]
    tables = {
        "Requests a second, and in brackets ms of disk time per request and disk.": _rates(results, shared, stores),
        "Seeks / flushes / KiB read / KiB written, per request and disk.": _counts(results, shared, stores),
        "Counts are per disk, and per request where there are requests. A refill includes the node's start.": _alone(
            results, own, stores
        ),
    }
    errors = [f"- {case}, {store}: {why}" for case, found in results.errors.items() for store, why in found.items()]
    parts = (
        "\n".join(f"- {line}" for line in results.setup),
        *(f"{caption}\n\n{text}" for caption, text in tables.items() if text),
        "\n".join(errors),
    )
    return "\n\n".join(filter(None, parts)) + "\n"


def _rates(results: Results, cases: Sequence[str], stores: Sequence[str]) -> str:
    def cell(sample: Sample) -> str:
        return f"{number(sample.get('rate') or sample['seconds'])} ({number(sample['disk_ms'])})"

    compared = [store for store in stores if store in OWN and not set(PEERS).isdisjoint(stores)]
    rows = [
        [CASES[case].label, *_cells(results, case, stores, cell), *(_ratio(results, case, one) for one in compared)]
        for case in cases
    ]
    return table(["case, clients", *_names(stores), *(f"{store} to the best peer" for store in compared)], rows)


def _ratio(results: Results, case: str, store: str) -> str:
    speeds = {name: sample.get("rate") or 1 / sample["seconds"] for name, sample in results.summary(case).items()}
    best = max(speeds.get(peer, 0) for peer in PEERS)
    if not best or store not in speeds:
        return ""
    ratio = round(speeds[store] / best, 2)
    return f"{ratio:.2f}" if ratio >= 1 else f"**{ratio:.2f}**"


def _counts(results: Results, cases: Sequence[str], stores: Sequence[str]) -> str:
    def cell(sample: Sample) -> str:
        return " / ".join(_figure(name, sample) for name in COUNTS)

    rows = [[f"`{case}`", *_cells(results, case, stores, cell)] for case in cases]
    return table(["case", *_names(stores)], rows)


def _alone(results: Results, cases: Sequence[str], stores: Sequence[str]) -> str:
    present = {store for case in cases for store in (*results.summary(case), *results.errors.get(case, {}))}
    stores, rows = [store for store in stores if store in present], []
    for case in cases:
        samples = results.summary(case).values()
        first, *others = [name for name in FIGURES if any(name in sample for sample in samples)] or ["seconds"]
        labels = {first: f"{CASES[case].label}: {FIGURES[first]}"} | {name: f"- {FIGURES[name]}" for name in others}
        rows += [[label, *_cells(results, case, stores, partial(_figure, name))] for name, label in labels.items()]
    return table(["dynafs alone", *stores], rows)


def _figure(name: str, sample: Sample) -> str:
    if name not in sample:
        return ""
    return number(sample[name]) if sample[name] % 1 else f"{sample[name]:,.0f}"


def _cells(results: Results, case: str, stores: Sequence[str], cell: Callable[[Sample], str]) -> list[str]:
    samples, errors = results.summary(case), results.errors.get(case, {})
    return [cell(samples[store]) if store in samples else "**failed**" if store in errors else "" for store in stores]


def _names(stores: Sequence[str]) -> list[str]:
    return [NAMES.get(store, store) for store in stores]
