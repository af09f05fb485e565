"""What a case has found."""

from collections.abc import Iterable
from dataclasses import dataclass, field

from tools.stress.accidents import disks
from tools.stress.accidents.fleet import Fleet
from tools.stress.accidents.preparation import Store


@dataclass
class Outcome:
    """states: {stage: what the nodes did}. findings: {(rule, stage): how it was first broken}."""

    states: dict[str, str] = field(default_factory=dict)
    findings: dict[tuple[str, str], str] = field(default_factory=dict)
    chunk_count: int = 0
    kept_count: int = 0

    def note(self, rule: str, stage: str, findings: Iterable[str]) -> None:
        for finding in findings:
            self.findings.setdefault((rule, stage), finding)

    def record_state(self, fleet: Fleet, stage: str) -> None:
        statuses = [node.status() for node in fleet.nodes]
        lines = [f"{one.verdict}: {one.text}\n" for one in statuses]
        (fleet.logs / "status.txt").write_text("".join(lines) + fleet.refusal())
        self.states[stage] = statuses[-1].verdict if statuses else "refused"

    def count_chunks(self, store: Store, stage: str) -> None:
        samples = disks.sample_chunks(store.image, [version.path for version in store.versions])
        assert samples, "the prepared store has no chunk to look for"
        self.chunk_count = len(samples)
        self.kept_count = disks.count_kept(samples)
        if self.kept_count < len(samples):
            self.note("Kept", stage, ["chunks are gone from all disks"])
