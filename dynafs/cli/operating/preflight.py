"""What a rolling restart checks before it stops the first node."""

from dynafs import __version__
from dynafs.api.operating.nodes import RestartCheck
from dynafs.api.operating.ring import MemberStatus, RingStatus
from dynafs.cli.operating.plan_text import COPIES_ADVISED
from dynafs.cli.terminal import err
from dynafs.client import DynafsClient
from dynafs.client.requests.releases import FIRST_RELEASE, SECOND_RELEASE
from dynafs.client.requests.retries import for_each
from dynafs.core.wire.handshake import UPGRADE_IN_STEPS, VERSIONS_APART_MAX, WIRE_VERSION
from dynafs.errors import RestartRefused, ServerRefused
from dynafs.errors.names import name_order

#: Of release 0b0fedb, whose nodes cannot run the check.
_UNCHECKED_WIRE_VERSION = 4
#: Few, because each check starts an interpreter and several nodes may share a machine.
_CHECKS_AT_ONCE = 4


def needed_members(status: RingStatus) -> list[MemberStatus]:
    """Return the members without those that are down and whose data the others have taken over."""
    return [one for one in status.nodes if not (one.problem and one.is_vacated)]


def restarts_at_once(status: RingStatus) -> bool:
    """Return whether the cluster is one machine with too few replicas to restart its nodes in turn."""
    machines = {one.machine for one in status.nodes}
    return len(machines) == 1 and all(machines) and status.n < COPIES_ADVISED


async def preflight(client: DynafsClient, members: list[MemberStatus] | None = None) -> list[RestartCheck]:
    """Check these members, or all, and report on standard error. Raises RestartRefused with all their problems."""
    release = await client.node_version()
    if release == FIRST_RELEASE:
        raise RestartRefused(
            [
                f"the nodes run dynafs {release}, whose wire version 2 no later release speaks",
                "stop all nodes, then start them with the new version: see dynafs/docs/older-upgrade-notes.md",
            ]
        )
    checks: list[RestartCheck] = []

    async def check(member: MemberStatus) -> None:
        checks.append(await _check(client, member, release))

    status = await client.ring_status()
    members = members or needed_members(status)
    await for_each(members, check, _CHECKS_AT_ONCE)
    checks.sort(key=lambda one: name_order(one.node))
    problems = [f"{one.node}: {problem}" for one in checks for problem in one.problems]
    if problems := problems or _version_conflicts(checks) or _refused_drains(status, members[0].node, checks):
        raise RestartRefused(problems)
    return checks


async def _check(client: DynafsClient, member: MemberStatus, release: str) -> RestartCheck:
    """Check whether a member can restart.

    release: the release of the node that forwards the request.
    """
    node = member.node
    if member.problem:
        reason = f"does not answer ({member.problem}): it is down, or runs an incompatible version such as fdb88d9"
        return RestartCheck(node, problems=[reason])
    if release == SECOND_RELEASE:
        return RestartCheck(node, is_checked=False)
    err.say(f"checking {node}")
    try:
        found = await client.check_restart(node)
    except ServerRefused as error:
        if error.status < 500:
            raise
        return RestartCheck(node, problems=[error.message])
    for warning in found.warnings:
        err.warn(f"{node}: {warning}")
    if found.is_checked and not found.problems:
        err.say(f"{node} can restart with dynafs {found.version}")
    return found


def _version_conflicts(checks: list[RestartCheck]) -> list[str]:
    """Compare the installed versions with each other. Nodes that cannot tell are assumed to get this command's."""
    versions = {f"the installation of {one.node}": one.wire_version for one in checks if one.is_checked}
    if len(versions) < len(checks):
        versions |= {f"dynafs {SECOND_RELEASE}": _UNCHECKED_WIRE_VERSION, f"dynafs {__version__}": WIRE_VERSION}
    oldest = min(versions, key=versions.__getitem__)
    newest = max(versions, key=versions.__getitem__)
    if versions[newest] - versions[oldest] <= VERSIONS_APART_MAX:
        return []
    return [
        f"{oldest} (wire version {versions[oldest]}) cannot work with {newest} (wire version {versions[newest]})",
        UPGRADE_IN_STEPS,
    ]


def _refused_drains(status: RingStatus, first: str, checks: list[RestartCheck]) -> list[str]:
    """Return why the restart would be refused when it drains a node.

    first: the node that is restarted first.
    """
    if len(status.nodes) == 1 or restarts_at_once(status):
        return []
    # Such a member may serve again before a later turn, for instance when an interrupted restart is repeated.
    if any(one.is_draining or one.is_refilling or one.absence == "returning" for one in status.nodes):
        checks = [one for one in checks if one.node == first]
    reasons = [one.why_needed for one in checks if one.why_needed]
    if reasons and status.n < COPIES_ADVISED:
        reasons.append(
            f"a rolling restart needs {COPIES_ADVISED} replicas; all other checks have passed, so you can restart "
            "the nodes yourself, and requests will fail meanwhile"
        )
    return reasons
