"""What a probe has found, and its verdict. Pure."""

from collections.abc import Sequence
from typing import Literal

import msgspec

from dynafs.api.operating.status import ClusterStatus, Problem
from dynafs.errors.names import name_list

Step = Literal["resolve", "connect", "certificate", "clock", "session", "signature", "limit", "small", "multipart"]
#: From the best verdict to the worst.
_VERDICTS = ("healthy", "warning", "degraded", "unavailable", "unknown")


class StepFailed(Exception):
    """A step of the probe has failed, and would fail for clients, too.

    advice: what the operator should do.
    step: the step to blame, if it is an earlier one than the step in progress.
    """

    def __init__(self, text: str, advice: str, step: Step | None = None) -> None:
        super().__init__(text)
        self.text = text
        self.advice = advice
        self.step = step


class Address(msgspec.Struct):
    """An address, and how far the probe got there.

    nodes: the nodes that advertise the address. It is empty for a URL that the user gave.
    """

    url: str
    api: Literal["native", "s3"]
    nodes: list[str] = []
    passed: list[Step] = []
    failed: Step | None = None
    problems: list[Problem] = []

    @property
    def name(self) -> str:
        """How messages name it."""
        return f"{self.url} ({name_list(self.nodes)})" if self.nodes else self.url

    def fail(self, step: Step, failure: StepFailed) -> None:
        """Note the step at which the probe ends."""
        self.failed = failure.step or step
        text = f"{self.name} fails at the step '{self.failed}': {failure.text}"
        self.problems.append(Problem("unavailable", text, failure.advice))

    def warn(self, text: str, advice: str) -> None:
        """Note what does not keep all clients from working."""
        self.problems.append(Problem("warning", f"{self.name}: {text}", advice))


class ProbeReport(msgspec.Struct, frozen=True):
    """The result of a probe.

    The first four fields are those of `ClusterStatus`, and cover both the probe and the cluster.

    cluster: the cluster's status, or None if the key may not see it.
    """

    verdict: str
    summary: str
    problems: list[Problem]
    next_step: str
    addresses: list[Address]
    cluster: ClusterStatus | None


def report_of(addresses: list[Address], general: Sequence[Problem], cluster: ClusterStatus | None) -> ProbeReport:
    """Combine the results for all addresses and the cluster's status into a report.

    general: the probe's problems that concern no single address.
    """
    found = [*(problem for one in addresses for problem in one.problems), *general]
    verdict = max(["healthy", *(one.level for one in found)], key=_rank)
    s3_addresses = [one for one in addresses if one.api == "s3"]
    if failed := [one for one in addresses if one.failed]:
        summary = f"Clients on this machine fail at {len(failed)} of {len(addresses)} addresses."
    elif s3_addresses and all("multipart" in one.passed for one in s3_addresses):
        summary = "Every step of a client has worked from this machine."
    else:
        summary = "Not every step of a client could be tried."
    if cluster is not None and cluster.verdict != "healthy":
        summary = f"{summary} {cluster.summary}"
        # What is wrong with the cluster may be why requests fail, so it comes first within a level.
        found = [*cluster.problems, *found]
        verdict = max(verdict, cluster.verdict, key=_rank)
    problems = sorted(found, key=lambda one: -_rank(one.level))
    next_step = next((one.action for one in problems if one.action), cluster.next_step if cluster else "")
    return ProbeReport(verdict, summary, problems, next_step, addresses, cluster)


def _rank(verdict: str) -> int:
    return _VERDICTS.index(verdict) if verdict in _VERDICTS else len(_VERDICTS)
