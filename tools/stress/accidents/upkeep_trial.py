"""The steps of a case of upkeep: clients write and delete before, during and after it, and up to two days pass."""

from collections.abc import Sequence
from pathlib import Path

from tools.stress.accidents import disks, leftovers, rules
from tools.stress.accidents.layouts import DATA, ETC, SSD
from tools.stress.accidents.operation import Operation
from tools.stress.accidents.outcome import Outcome
from tools.stress.accidents.upkeep import Upkeep

DAYS_MAX = 2
AGED = "aged"


def run_upkeep(upkeep: Upkeep, places: Sequence[int], folder: Path) -> Outcome:
    """Runs in a sandbox. The folder gets the logs, the last status, and after a finding the disks."""
    disks.set_up(folder / "site", upkeep.store.layout.disks(DATA, SSD, ETC), upkeep.store.image)
    store = Operation(upkeep.store, folder / "logs")
    if upkeep.row.keeps_index:
        store.deleted.append(leftovers.DEAD)
    store.start(store.hosts)
    store.await_health()
    store.serve_clients("before")
    upkeep.row.procedure(store, [store.hosts[place] for place in places])
    store.await_health()
    store.serve_clients("after")

    outcome = _age_and_check(store)
    if upkeep.row.keeps_chunks:
        outcome.count_chunks(upkeep.store, AGED)
        if not disks.find_chunks([leftovers.INTERRUPTED]):
            outcome.note("Kept", AGED, ["the interrupted upload is gone before its week is over"])
    if outcome.findings:
        disks.save(store.layout.disks(DATA, SSD, ETC), folder / "disks")
    return outcome


def _age_and_check(store: Operation) -> Outcome:
    outcome = Outcome()
    fleet = store.fleet
    for _ in range(DAYS_MAX):
        outcome.note("Jobs", AGED, [f"{name} has not run to its end" for name in store.aging.run_jobs(fleet.nodes)])
        if not (disks.find_chunks(store.deleted) or rules.alarm(fleet.nodes[:1], store.layout.verdict)):
            break
    # These come before any read, which would repair what the nodes have to repair by themselves.
    outcome.note("Unattended", AGED, rules.unattended(fleet.nodes, store.layout.verdict))
    outcome.note("Collecting", AGED, rules.collecting(store.deleted))
    outcome.note("Closed", AGED, rules.closed(fleet.nodes, knows_revocation=True))
    outcome.note("Restorable", AGED, rules.restorable(fleet, store.kept, []))
    outcome.record_state(fleet, AGED)
    fleet.kill()
    outcome.note("Orderly", AGED, fleet.faults)
    return outcome
