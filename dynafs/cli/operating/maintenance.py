"""`dynafs node` and `dynafs cluster`: maintain nodes while the cluster serves."""

import asyncio
import math
import time
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Annotated

import typer

from dynafs.api.operating.clocks import DateConfirmation
from dynafs.api.operating.nodes import NodeAction
from dynafs.api.operating.ring import MemberStatus, RingStatus
from dynafs.cli.arguments import node_callback, parse_timeout_s
from dynafs.cli.connection import Connection, connected
from dynafs.cli.operating.census import census_with_bar, missing_in
from dynafs.cli.operating.plan_text import COPIES_ADVISED
from dynafs.cli.operating.preflight import check_releases, needed_members, preflight, restarts_at_once
from dynafs.cli.options import YesOption, shared_options
from dynafs.cli.output import EXIT_REFUSED, EXIT_USAGE, GaveUp, confirm, fail
from dynafs.cli.terminal import err, out, print_json
from dynafs.client import DynafsClient
from dynafs.errors import NotSafe, ServerRefused, ServerUnreachable
from dynafs.errors.counts import counted
from dynafs.errors.names import name_list

#: Pause between two looks at a node.
POLL_S = 0.3
#: Pause between two progress lines during a wait.
PROGRESS_S = 5.0

node_app = typer.Typer(no_args_is_help=True, rich_markup_mode=None, callback=shared_options)
cluster_app = typer.Typer(no_args_is_help=True, rich_markup_mode=None, callback=shared_options)

NodeArgument = Annotated[str, typer.Argument(metavar="NODE", help="A node's name.", callback=node_callback)]
ForRestartOption = Annotated[
    bool, typer.Option("--for-restart", help="It is back within a minute: do not wait until it handed over its hints.")
]
ForceOption = Annotated[bool, typer.Option("--force", help="Restart even if requests fail meanwhile.")]
TimeoutOption = Annotated[
    float,
    typer.Option(
        "--timeout", parser=parse_timeout_s, metavar="DURATION", help="How long to wait for each node: seconds, or 10m."
    ),
]


@node_app.command()
@connected
def drain(
    connection: Connection,
    node: NodeArgument,
    for_restart: ForRestartOption = False,
    timeout_s: TimeoutOption = 600.0,
) -> None:
    """Take a node out of service without errors for clients. Exit code 2 if the others cannot do without it."""

    async def work(client: DynafsClient) -> NodeAction:
        found = await client.act_on_node(node, "drain", for_restart=for_restart)
        if not for_restart:
            await wait_for_handoff(client, node, [node], timeout_s)
        return found

    def render(_: NodeAction) -> None:
        out.say(f"{node} is out of service: stop it now, or run `dynafs node resume {node}`")

    connection.report(work, render)


@node_app.command()
@connected
def resume(connection: Connection, node: NodeArgument) -> None:
    """Put a drained node back into service. A restart of the node does the same."""
    found = connection.talk(lambda client: client.act_on_node(node, "resume"))
    connection.show(found, lambda _: out.say(f"{node} is in service"))


@node_app.command("restart")
@connected
def restart_node(
    connection: Connection,
    node: NodeArgument,
    force: ForceOption = False,
    yes: YesOption = False,
    timeout_s: TimeoutOption = 600.0,
) -> None:
    """Check, drain and restart a node, and wait until it is back. Exit code 2 if the others cannot do without it."""

    async def check(client: DynafsClient) -> None:
        await preflight(client, [_member(await client.ring_status(), node)], is_forced=force)

    connection.talk(check)
    if not yes:
        confirm(f"Restart {node}?")
    connection.talk(lambda client: _restart(client, node, timeout_s, is_forced=force, is_last=True))
    connection.show(NodeAction(node, "restart"), lambda _: out.say(f"{node} is back"))


@cluster_app.command()
@connected
def confirm_date(
    connection: Connection, date: Annotated[str, typer.Argument(help="Today's date in UTC, such as 2026-12-24.")]
) -> None:
    """Confirm that clocks which went back are right, because they were ahead before.

    Until then, default retentions count from the nodes' last run. If the clocks are wrong, correct them instead: what
    is written after a wrong date was confirmed loses its lock and expires too early. Exit code 1 if a node was not
    reached.
    """

    def render(found: DateConfirmation) -> None:
        if found.confirmed:
            out.say(f"{name_list(found.confirmed)}: retentions count from the clock's date again")
        else:
            out.say("no clock of a node that answered went back")

    found = connection.talk(lambda client: client.confirm_date(date))
    connection.show(found, render)
    if found.failed:
        nodes = name_list(f"{node} ({code})" for node, code in found.failed.items())
        fail(f"not confirmed at {nodes}; run this command again if `dynafs status` names their clocks", EXIT_REFUSED)


@cluster_app.command()
@connected
def restart(
    connection: Connection,
    rolling: Annotated[
        bool, typer.Option("--rolling", help="Required: restart one node after another, so that the cluster serves.")
    ] = False,
    check: Annotated[bool, typer.Option("--check", help="Only run the checks; restart nothing.")] = False,
    skip_checks: Annotated[
        bool, typer.Option("--skip-checks", help="Restart without the checks; a node may not come back.")
    ] = False,
    force: ForceOption = False,
    yes: YesOption = False,
    timeout_s: TimeoutOption = 600.0,
) -> None:
    """Restart all nodes, one after another; those of a machine together.

    First every node checks that its installed version accepts its settings, data and peers. The next node restarts once
    the last one is back and all data has all its replicas. Exit code 2 if a check fails, or a node takes longer than
    --timeout.
    """
    if not rolling:
        fail("add --rolling: nodes restart one after another, so that the cluster serves meanwhile", EXIT_USAGE)
    if check and skip_checks:
        fail("--check and --skip-checks: use one of them", EXIT_USAGE)
    checks = [] if skip_checks else connection.talk(partial(preflight, is_forced=force))
    if check:
        connection.show({"checks": checks}, lambda _: out.say("no problems found; nothing was restarted"))
        return
    if not yes:  # after the checks, whose warnings may say that there is no way back
        confirm("Restart all nodes, one after another?")

    async def work(client: DynafsClient) -> dict[str, float]:
        seconds = {}
        # Also with --skip-checks: a restarted node would be cut off, and its directory could not go back.
        status = await check_releases(client)
        members = needed_members(status)
        for one in status.nodes:
            if one not in members:
                err.warn(f"{one.node} is left out: it is down, and the others have taken over its data")
        turns = dict.fromkeys((one.machine or one.node, bool(one.machine)) for one in members)
        for number, (name, is_machine) in enumerate(turns, 1):
            started_s = time.monotonic()
            err.say(f"restarting {name} ({number} of {len(turns)})")
            await (restart_machine if is_machine else _restart)(client, name, timeout_s, is_forced=force)
            seconds[name] = round(time.monotonic() - started_s, 1)
            if not connection.as_json:
                out.say(f"{name} is back after {seconds[name]} s; all data has all its replicas")
        return seconds

    seconds = connection.talk(work)
    if connection.as_json:
        print_json({"restarted": seconds})


async def _restart(
    client: DynafsClient, node: str, timeout_s: float, *, is_forced: bool = False, is_last: bool = False
) -> None:
    """Restart one node and wait until all data has all its copies, within the timeout; see `restart_machine`."""
    status = await client.ring_status()
    before = _member(status, node)
    if len(status.nodes) == 1:
        err.warn(f"{node} is the only node: requests fail until it is back")
    await _drain_and_restart(partial(client.act_on_node, node), is_forced=is_forced or len(status.nodes) == 1)
    await _wait_back(_Wait(client, node, timeout_s), client, status, [before], is_last=is_last)


async def restart_machine(
    client: DynafsClient, machine: str, timeout_s: float, *, is_forced: bool = False, is_last: bool = False
) -> None:
    """Restart the running nodes of a machine: together if the others can do without it, else in turn.

    is_forced: restart even if requests fail meanwhile.
    is_last: no other restart follows, so do not wait for the copies of nodes that were down before.
    Raises DynafsError.
    """
    status = await client.ring_status()
    members = [one for one in status.nodes if one.machine == machine]
    running = [one for one in members if not one.problem]
    if restarts_at_once(status):
        err.warn(f"{machine} is the only machine: requests fail until it is back")
    can_take_turns = status.n >= COPIES_ADVISED and not any(one.problem for one in needed_members(status))
    is_forced_at_once = restarts_at_once(status) or (is_forced and not can_take_turns)
    try:
        await _drain_and_restart(partial(client.act_on_machine, machine), is_forced=is_forced_at_once)
    except ServerRefused as error:
        if error.remote_code != NotSafe.code or not can_take_turns:
            raise
        err.say(f"the cluster cannot do without all of {machine}, so its nodes restart in turn")
        for one in running:
            await _restart(client, one.node, timeout_s, is_forced=is_forced)
        return
    wait = _Wait(client, machine, timeout_s, [one.node for one in members])
    await _wait_back(wait, client, status, running, is_last=is_last)


async def _drain_and_restart(order: Callable[..., Awaitable[object]], *, is_forced: bool) -> None:
    """Give both orders. `force` is sent only after a refusal, since a node that never refuses does not know it."""
    for action, query in (("drain", {"for_restart": True}), ("restart", {})):
        try:
            await order(action, **query)
        except ServerRefused as error:
            if error.remote_code != NotSafe.code or not is_forced:
                raise
            if action == "restart":
                await order(action, force="true")


async def _wait_back(
    wait: _Wait, client: DynafsClient, before: RingStatus, restarted: Sequence[MemberStatus], *, is_last: bool
) -> None:
    await wait.until(lambda: _is_back(client, restarted, needs_quorum=before.has_quorum), "is not back (see its log)")
    if not (is_last and any(one.problem for one in before.nodes)):
        await wait.until(wait.is_whole, "is back, but the replicas are not counted yet")


async def wait_for_handoff(client: DynafsClient, name: str, nodes: Sequence[str], timeout_s: float) -> None:
    """Wait until these nodes store no hints for others.

    name: the name of the node or machine.

    Raises DynafsError.
    """
    wait = _Wait(client, name, timeout_s, nodes)
    await wait.until(wait.has_no_hints, "still stores hints for others")


class _Wait:
    """Waits for one node, or for the `nodes` of a machine, until a deadline."""

    def __init__(self, client: DynafsClient, node: str, timeout_s: float, nodes: Sequence[str] = ()) -> None:
        self._nodes = nodes or [node]
        self._client = client
        self._node = node
        self._timeout_s = timeout_s
        self._deadline_s = time.monotonic() + timeout_s
        #: the condition that is not met yet
        self._missing = ""

    async def until(self, is_met: Callable[[], Awaitable[bool]], missing: str) -> None:
        """Wait until a condition is met. Raises GaveUp.

        missing: describes the node until a check finds out more. A node that does not respond may be the one that
        restarts.
        """
        self._missing = missing
        reporting = asyncio.create_task(self._report())
        try:
            await self._poll(is_met)
        finally:
            reporting.cancel()

    async def _report(self) -> None:
        while True:
            await asyncio.sleep(PROGRESS_S)
            left_s = max(self._deadline_s - time.monotonic(), 0)
            limit = f" up to {left_s:.0f} s more" if math.isfinite(left_s) else ""
            err.say(f"{self._node} {self._missing}; waiting{limit}")

    async def _poll(self, is_met: Callable[[], Awaitable[bool]]) -> None:
        while True:
            last = ""
            try:
                # A check may take longer than the time that is left; there is at least one.
                async with asyncio.timeout(max(self._deadline_s - time.monotonic(), POLL_S)):
                    if await is_met():
                        return
            except ServerUnreachable as error:
                last = f"; {error.message}"
            except TimeoutError:
                pass
            if time.monotonic() >= self._deadline_s:
                raise GaveUp(f"gave up after {self._timeout_s:g} s: {self._node} {self._missing}{last}")
            await asyncio.sleep(POLL_S)

    async def is_whole(self) -> bool:
        """Return whether no node stores hints for this one, and all data has all its copies."""
        kept = [row for row in (await self._client.hints()).hints if row.target in self._nodes]
        if kept:
            count = sum(row.count for row in kept)
            keepers = name_list({row.keeper for row in kept})
            self._missing = f"is back, but {keepers} still store {counted(count, 'hint')} for it"
            return False
        report = await census_with_bar(self._client)
        self._missing = f"is back, but {missing_in(report)} (dynafs census)"
        return report.is_whole

    async def has_no_hints(self) -> bool:
        """Return whether the node stores no hints for others."""
        rows = (await self._client.hints()).hints
        return all(row.keeper not in self._nodes or row.target in self._nodes for row in rows)


def _member(found: RingStatus, node: str) -> MemberStatus:
    for member in found.nodes:
        if member.node == node:
            return member
    raise GaveUp(f"{node} is not a member of the ring")


async def _is_back(client: DynafsClient, before: Sequence[MemberStatus], *, needs_quorum: bool = True) -> bool:
    found = await client.ring_status()
    for one in before:
        member = _member(found, one.node)
        if member.started_unix_ms == one.started_unix_ms or member.problem or member.is_draining:
            return False
    return found.has_quorum or not needs_quorum
