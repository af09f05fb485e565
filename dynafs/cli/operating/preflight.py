"""What a rolling restart checks before it stops the first node."""

import re

from dynafs import __version__
from dynafs.api.operating.nodes import RestartCheck
from dynafs.api.operating.ring import MemberStatus, RingStatus
from dynafs.cli.operating.plan_text import COPIES_ADVISED
from dynafs.cli.terminal import err
from dynafs.client import DynafsClient
from dynafs.client.requests.retries import for_each
from dynafs.core.wire.handshake import RELEASE_MIN, WAYS_TO_UPGRADE, WIRE_VERSION_MIN
from dynafs.errors import RestartRefused, ServerRefused
from dynafs.errors.names import name_order

#: Few, because each check starts an interpreter and several nodes may share a machine.
_CHECKS_AT_ONCE = 4


def needed_members(status: RingStatus) -> list[MemberStatus]:
    """Return the members without those that are down and whose data the others have taken over."""
    return [one for one in status.nodes if not (one.problem and one.is_vacated)]


def restarts_at_once(status: RingStatus) -> bool:
    """Return whether the cluster is one node, or one machine with too few replicas to restart its nodes in turn.

    No restart of it can keep serving, so the command's confirmation stands for --force.
    """
    machines = {one.machine for one in status.nodes}
    return len(status.nodes) == 1 or (len(machines) == 1 and all(machines) and status.n < COPIES_ADVISED)


async def preflight(
    client: DynafsClient, members: list[MemberStatus] | None = None, *, is_forced: bool = False
) -> list[RestartCheck]:
    """Check these members, or all, and report on standard error. Raises RestartRefused with all their problems.

    is_forced: only warn if requests will fail.
    """
    status = await check_releases(client)
    checks: list[RestartCheck] = []

    async def check(member: MemberStatus) -> None:
        checks.append(await _check(client, member))

    members = members or needed_members(status)
    is_all = len(members) == sum(not one.problem for one in status.nodes)
    await for_each(members, check, _CHECKS_AT_ONCE)
    checks.sort(key=lambda one: name_order(one.node))
    problems = [f"{one.node}: {problem}" for one in checks for problem in one.problems]
    if problems := problems or _old_installations(checks):
        raise RestartRefused(problems)
    reasons = _refused_drains(status, members[0].node, checks)
    if restarts_at_once(status) and is_all:
        err.warn("no other node can take over: requests will fail during the restart")
    elif reasons and not is_forced:
        raise RestartRefused(
            [*reasons, "all other checks have passed; force the restart (--force) to let requests fail meanwhile"]
        )
    elif reasons:
        err.warn(f"requests will fail during the restart: {reasons[0]}")
    return checks


async def check_releases(client: DynafsClient) -> RingStatus:
    """Return the ring's status. Raises RestartRefused if a node runs a release from which the cluster cannot roll."""
    # The asked node comes first, since the status of an old one may be unreadable, or lack the releases.
    _refuse_old({"the node that this command calls": await client.node_version()})
    status = await client.ring_status()
    _refuse_old({one.node: one.release for one in status.nodes if one.release})
    return status


def _refuse_old(releases: dict[str, str]) -> None:
    old = [f"{node} runs dynafs {one}" for node, one in releases.items() if _numbers(one) < _numbers(RELEASE_MIN)]
    if old:
        raise RestartRefused([*old, f"a rolling restart needs {RELEASE_MIN} or later on every node: {WAYS_TO_UPGRADE}"])


def _numbers(release: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", release)[:3]]


async def _check(client: DynafsClient, member: MemberStatus) -> RestartCheck:
    """Check whether a member can restart."""
    node = member.node
    if member.problem:
        reason = f"does not answer ({member.problem}); if it runs a release before {RELEASE_MIN}, {WAYS_TO_UPGRADE}"
        return RestartCheck(node, problems=[reason])
    err.say(f"checking {node}")
    try:
        found = await client.check_restart(node)
    except ServerRefused as error:
        if error.status < 500:
            raise
        return RestartCheck(node, problems=[error.message])
    for warning in found.warnings:
        err.warn(f"{node}: {warning}")
    if not found.problems:
        err.say(f"{node} can restart with dynafs {found.version}")
        if _numbers(found.version) < _numbers(__version__):
            err.warn(f"{node} will not get {__version__}: the Python that runs it has dynafs {found.version} installed")
    return found


def _old_installations(checks: list[RestartCheck]) -> list[str]:
    """Return the installations that are too old for this release. The previous one accepts them."""
    return [
        f"{one.node}: dynafs {one.version} is installed, but a node can only go back as far as {RELEASE_MIN}"
        for one in checks
        if one.wire_version < WIRE_VERSION_MIN
    ]


def _refused_drains(status: RingStatus, first: str, checks: list[RestartCheck]) -> list[str]:
    """Return why the restart would be refused when it drains a node.

    first: the node that is restarted first.
    """
    # Such a member may serve again before a later turn, for instance when an interrupted restart is repeated.
    if any(one.is_draining or one.is_refilling or one.absence == "returning" for one in status.nodes):
        checks = [one for one in checks if one.node == first]
    reasons = [one.why_needed for one in checks if one.why_needed]
    if reasons and status.n < COPIES_ADVISED:
        reasons.append(f"a restart without failing requests needs {COPIES_ADVISED} replicas")
    return reasons
