"""The problems of nodes whose work keeps failing (`observe.failures`)."""

from collections.abc import Iterator
from datetime import UTC, datetime

from dynafs.api.operating.status import Problem
from dynafs.errors.counts import counted
from dynafs.observe.failures import Failing
from dynafs.operations.node_health import Survey


def failure_problems(survey: Survey) -> Iterator[Problem]:
    """Yield a problem for each kind of work that fails on a node."""
    for node, health in survey.healths.items():
        yield from (_problem(node, one) for one in health.failing)


def _problem(node: str, failing: Failing) -> Problem:
    since = datetime.fromtimestamp(failing.since_unix_ms // 1000, UTC)
    extent = f"{counted(failing.count, 'failure')} since {since:%Y-%m-%d %H:%M:%S} UTC"
    action = f"on {node}, {failing.cure}" if failing.cure else f"find the cause in the log of {node}"
    return Problem(failing.level, f"{node} fails to {failing.work}: {failing.error}; {extent}", action)
