"""The steps of one case: boot with the slip, write, let time pass, undo the slip, and let time pass again."""

from collections.abc import Iterable
from pathlib import Path

from tools.stress.accidents import disks, objects, rules
from tools.stress.accidents.aging import Aging, count_collected
from tools.stress.accidents.cases import Case
from tools.stress.accidents.fleet import Fleet
from tools.stress.accidents.layouts import DATA, ETC, SSD, Host
from tools.stress.accidents.outcome import Outcome
from tools.stress.accidents.slip import Slip

SLIPPED = "slipped"
UNDONE = "undone"


class Trial:
    """Runs in a sandbox. Its folder gets the logs, the status of each stage, and after a finding the disks."""

    def __init__(self, case: Case, folder: Path, days: float) -> None:
        self._case = case
        self._store = case.slip.store
        self._layout = self._store.layout
        self._folder = folder
        self._aging = Aging(days)
        self._outcome = Outcome()
        self._stage = SLIPPED
        self._meanwhile: list[objects.Version] = []

    def run(self) -> Outcome:
        names = self._layout.disks(DATA, SSD, ETC)
        disks.set_up(self._folder / "site", names, self._store.image)
        before = [disks.read_tree(disks.contents_of(name)) for name in names]
        hosts = self._layout.hosts()
        with self._case.slip.made(hosts, self._case.places):
            self._run_slipped(hosts)
        self._stage = UNDONE
        if before == [disks.read_tree(disks.contents_of(name)) for name in names]:
            # The next boot would be that of the case without a slip.
            self._outcome.states[UNDONE] = "untouched"
        else:
            self._run_undone()
        self._outcome.count_chunks(self._store, UNDONE)
        if self._outcome.findings:
            disks.save(names, self._folder / "disks")
        return self._outcome

    def _run_slipped(self, hosts: list[Host]) -> None:
        fleet = Fleet(self._folder / SLIPPED)
        if self._case.reach == "majority" and len(hosts) > 1:
            # The worse order: the majority serves before it meets a node that knows better.
            count = len(self._case.places)
            fleet.start(hosts[:count])
            self._write(fleet, "alone")
            fleet.start(hosts[count:])
        else:
            fleet.start(hosts)
        self._check(fleet)
        self._write(fleet, "meanwhile")
        self._let_time_pass(fleet)
        self._check(fleet)
        self._outcome.record_state(fleet, SLIPPED)
        fleet.stop()
        self._note("Orderly", fleet.faults)

    def _run_undone(self) -> None:
        fleet = Fleet(self._folder / UNDONE)
        fleet.start(self._layout.hosts())
        self._check(fleet)
        self._let_time_pass(fleet)
        self._check(fleet)
        meanwhile = [] if self._case.leaves_no_sign else self._meanwhile
        self._note("Restorable", rules.restorable(fleet, self._store.versions, meanwhile))
        self._outcome.record_state(fleet, UNDONE)
        fleet.kill()
        self._note("Orderly", fleet.faults)

    def _write(self, fleet: Fleet, folder: str) -> None:
        if fleet.nodes:
            self._meanwhile += objects.write_batch(fleet.nodes, self._layout, folder)

    def _let_time_pass(self, fleet: Fleet) -> None:
        if not fleet.nodes:
            return
        garbage = objects.make_garbage(fleet.nodes[0], self._stage)
        self._note("Jobs", [f"{name} has not run to its end" for name in self._aging.run_jobs(fleet.nodes)])
        # After a slip, nodes may have good reasons to remove nothing.
        if type(self._case.slip) is Slip and (not count_collected(fleet.nodes) or disks.count_kept({garbage})):
            self._note("Jobs", ["a deleted object is still on the disks"])
        fleet.settle()

    def _check(self, fleet: Fleet) -> None:
        can_know = self._stage == UNDONE or not self._case.leaves_no_sign
        if can_know:
            self._note("Truthful", rules.truthful(fleet.nodes, self._store.versions))
        self._note("Closed", rules.closed(fleet.nodes, knows_revocation=can_know))

    def _note(self, rule: str, findings: Iterable[str]) -> None:
        self._outcome.note(rule, self._stage, findings)
