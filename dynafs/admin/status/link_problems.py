"""What the status says about connections between nodes that cannot be opened."""

import re
from collections.abc import Collection, Iterator

from dynafs.admin.survey.node_health import Survey
from dynafs.api.operating.status import Problem
from dynafs.errors.names import in_order, name_list
from dynafs.local.peers.duplicates import IS_COPY, MUST_RESTART

NAMED_ADDRESSES_MAX = 3


def dialled(survey: Survey, nodes: Collection[str]) -> str:
    """Return a remark on where these nodes were dialled in vain, and with which error; empty if no node says so."""
    errors: dict[str, str] = {}
    for health in survey.healths.values():
        for node in nodes:
            for address, error in health.unreached.get(node, {}).items():
                errors.setdefault(address, error)
    # Without punctuation, an error is part of a remark with a figure, so its changes send no message to webhooks.
    named = [f"{address} ({re.sub(r'[,;:] ', ' - ', error)})" for address, error in errors.items()]
    return f"; dialled {', '.join(named[:NAMED_ADDRESSES_MAX])}" if named else ""


def duplicate_problem(refusal: str) -> Problem:
    """Return the problem of a node that was started twice. The refused process may be the real one."""
    if IS_COPY in refusal:
        step = "stop the refused process that is not at the listed address; if the node there is stopped, start it"
    elif MUST_RESTART in refusal:
        step = "restart the refused process; stop the other one"
    else:
        step = "find out which process is the copy, and stop it; restart the other one if it stays refused"
    return Problem("degraded", refusal, f"{step}; keep both data directories until the cluster is healthy")


def link_problems(survey: Survey) -> Iterator[Problem]:
    """Yield the members that answer the survey, but not all their peers. Writes and repairs through those miss them."""
    for node in in_order(node for node, one in survey.reports.items() if not one.problem):
        if callers := name_list(name for name, one in survey.healths.items() if node in one.unreached):
            text = f"{node} cannot be reached from {callers}{dialled(survey, [node])}"
            action = (
                f"check the network and the firewall from {callers} to {node}; also check that this address is right"
            )
            yield Problem("warning" if node in survey.view.vacated else "degraded", text, action)
