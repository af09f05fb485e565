"""The results as Markdown."""

from collections.abc import Callable, Sequence

from tools.bench.disks.cases import CASES, PEERS, WITH_PEERS
from tools.bench.links.stores import OWN
from tools.bench.peers.results import Results, Sample
from tools.bench.peers.tables import NAMES, number, table

COUNTS = ("seeks", "flushes", "read_kib", "written_kib")


def document(results: Results, stores: Sequence[str]) -> str:
    """Return the setup, all tables that have rows, and the errors."""
    ran = [case for case in CASES if case in results.samples or case in results.errors]
    shared = [case for case in ran if case in WITH_PEERS]
    tables = {
        "Requests a second, and in brackets ms of disk time per request and disk.": _rates(results, shared, stores),
        "Seeks / flushes / KiB read / KiB written, per request and disk.": _counts(results, shared, stores),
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


def _figure(name: str, sample: Sample) -> str:
    if name not in sample:
        return ""
    return number(sample[name]) if sample[name] % 1 else f"{sample[name]:,.0f}"


def _cells(results: Results, case: str, stores: Sequence[str], cell: Callable[[Sample], str]) -> list[str]:
    samples, errors = results.summary(case), results.errors.get(case, {})
    return [cell(samples[store]) if store in samples else "**failed**" if store in errors else "" for store in stores]


def _names(stores: Sequence[str]) -> list[str]:
    return [NAMES.get(store, store) for store in stores]
