"""The problems of nodes whose work keeps failing (`observe.failures`)."""

from collections.abc import Iterator, Sequence
from datetime import UTC, datetime

from dynafs.admin.survey.node_health import Survey
from dynafs.api.operating.status import Problem
from dynafs.errors.counts import counted
from dynafs.errors.names import name_list
from dynafs.local.observe.failures import NODE, Failing


def failure_problems(survey: Survey, known: Sequence[Problem]) -> list[Problem]:
    """Return problems for the operations that keep failing.

    known: the problems whose causes the verdict's other rules have recognized.
    """
    own = list(_own_problems(survey))
    if any(one.level == "unavailable" for one in known):
        return own
    return [*own, *_effects(survey, known, own)]


def _own_problems(survey: Survey) -> Iterator[Problem]:
    # With a disk that is gone, all work fails, and the cause has been named.
    for node, health in ((node, one) for node, one in survey.healths.items() if not one.is_failed):
        if health.error and not survey.reports[node].problem:
            text = f"{node} does not report its health ({health.error}), so its problems are unknown"
            yield Problem("warning", text, f"find the cause in the log of {node}")
        # Specific advice is the better next step.
        for one in sorted((one for one in health.failing if not one.is_effect), key=lambda one: not one.cure):
            action = f"on {node}, {one.cure}" if one.cure else f"find the cause in the log of {node}"
            text = f"{node} fails to {one.work}: {one.error}; {_extent([one])}"
            yield Problem(one.level, text, action.replace(NODE, node))


def _effects(survey: Survey, known: Sequence[Problem], own: Sequence[Problem]) -> Iterator[Problem]:
    """Yield one problem for all requests that fail through no fault of the nodes that answer them. It leaves the first
    place to a known cause, and the next step to any."""
    effects = [(node, one) for node, health in survey.healths.items() for one in health.failing if one.is_effect]
    if not effects:
        return
    nodes = name_list({node for node, _ in effects})
    streaks = [one for _, one in effects]
    worst = max(streaks, key=lambda one: (one.level == "unavailable", one.count))
    is_explained = any(one.level != "warning" for one in known)
    has_action = any(one.action for one in (*known, *own))
    yield Problem(
        "warning" if is_explained else worst.level,
        f"requests fail; {_extent(streaks)} through {nodes} ({worst.error})",
        "" if is_explained or has_action else "check what the error names, and the network between the nodes",
    )


def _extent(streaks: Sequence[Failing]) -> str:
    since = datetime.fromtimestamp(min(one.since_unix_ms for one in streaks) // 1000, UTC)
    return f"{counted(sum(one.count for one in streaks), 'failure')} since {since:%Y-%m-%d %H:%M:%S} UTC"
