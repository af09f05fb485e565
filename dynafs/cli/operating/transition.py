"""`dynafs ring commit`, `transfers`, `throttle` and `cancel`: change the ring while it serves."""

import asyncio
import sys
from typing import Annotated

import typer

from dynafs.api.operating.nodes import Throttle
from dynafs.api.operating.ring import FormerMember, RingTransfers
from dynafs.cli.arguments import parse_rate
from dynafs.cli.connection import Connection, connected
from dynafs.cli.drawing import count_bars, waiting_bar
from dynafs.cli.operating.coding import conversion_in_words
from dynafs.cli.operating.plan_text import changes_in_words, print_plan, print_summary
from dynafs.cli.operating.progress import progress_in_words
from dynafs.cli.operating.ring_errors import changing_ring
from dynafs.cli.options import YesOption
from dynafs.cli.output import EXIT_REFUSED, confirm, fail
from dynafs.cli.terminal import err, out
from dynafs.client import DynafsClient
from dynafs.errors.counts import counted
from dynafs.errors.names import by_name, name_list

#: Pause between two looks at a change in progress.
POLL_S = 0.5
#: Looks at a conversion between two lines about its progress.
POLLS_PER_LINE = 10
#: Changes that one line names; --json has all.
NAMED_CHANGES_MAX = 8
WAITS_FOR_ROOM = "; waits for room, see `dynafs status`"


def add_transition_commands(app: typer.Typer) -> None:
    """Register the commands below `ring`."""
    for command in (commit, transfers, throttle, cancel):
        app.command()(command)


@connected
def commit(
    connection: Connection,
    plan_hash: Annotated[
        str,
        typer.Argument(metavar="PLAN", help="Hash of the plan, from `dynafs ring plan`; default: the present one."),
    ] = "",
    yes: YesOption = False,
    force: Annotated[
        bool, typer.Option("--force", help="Even without room; disks may fill up to the hard watermark.")
    ] = False,
) -> None:
    """Start to move data for the staged changes. The cluster serves meanwhile.

    A plan that does not fit below the soft watermark is refused. With nothing staged, --force lets a change go on that
    waits for room.
    """
    plan = connection.talk(lambda client: client.ring_plan())
    is_resumed = force and not plan.staged and plan.step == "moving"
    if not (connection.as_json or is_resumed):
        (print_summary if plan.staged else print_plan)(plan)
    if not (plan.staged or plan_hash or is_resumed):
        raise typer.Exit(EXIT_REFUSED)
    if not yes:
        confirm("Let the change fill the disks up to the hard watermark?" if is_resumed else "Begin to move data?")
    found = connection.talk(lambda client: changing_ring(client.commit_ring(plan_hash or plan.hash, force=force)))
    connection.show(found, _print_transfers)


@connected
def cancel(connection: Connection, yes: YesOption = False) -> None:
    """Cancel a change of the ring. Possible until reads use the new ring."""
    if not yes:
        confirm("Cancel the change of the ring?")
    connection.report(lambda client: changing_ring(client.cancel_ring()), _print_transfers)


@connected
def throttle(
    connection: Connection,
    bytes_per_s: Annotated[
        int, typer.Argument(parser=parse_rate, metavar="RATE", help="For each node: MiB/s, or 1GiB/s; 0: no limit.")
    ],
) -> None:
    """Limit how fast nodes fetch data while the ring changes.

    Also limits the conversion to or from an erasure code. A node forgets the limit when it restarts. At the start of
    a change, new and restarted nodes get it from the others.
    """

    def render(found: Throttle) -> None:
        out.say(f"each node fetches up to {bytes_per_s / (1 << 20):.7g} MiB/s" if bytes_per_s else "no limit")
        if found.reached:
            out.say(f"set on {name_list(found.reached)}")
        for node, problem in by_name(found.failed):
            err.warn(f"{node}: {problem}")

    found = connection.talk(lambda client: client.throttle_ring(bytes_per_s))
    connection.show(found, render)
    if found.failed:
        raise typer.Exit(EXIT_REFUSED)


@connected
def transfers(
    connection: Connection,
    wait: Annotated[
        bool, typer.Option("--wait", help="Wait until the change is complete, and removed nodes have handed over.")
    ] = False,
    wait_converted: Annotated[
        bool, typer.Option("--wait-converted", help="Wait for the change, then for the conversion to or from a code.")
    ] = False,
    keep_disks: Annotated[
        bool, typer.Option("--keep-disks", help="You erase nothing: exit with 0 even without the all-clear.")
    ] = False,
) -> None:
    """Show how far a change of the ring is, how the last one ended, and which removed nodes can be erased.

    After waiting, it exits with 1 if a removed node has no all-clear, or the change is only staged or was cancelled.
    Scripts read `host` and `path` under `former_members` in --json. Erase that path only on that host.
    """

    async def work(client: DynafsClient) -> RingTransfers:
        found = await client.transfers()
        if (wait or wait_converted) and found.step != "stable":
            found = await _wait(client, found, is_quiet=connection.as_json)
        if wait or wait_converted:
            found = await _wait_handed_over(client, found)
        if wait_converted:
            found = await _wait_converted(client, found, is_quiet=connection.as_json)
        return found

    found = connection.talk(work)
    connection.show(found, _print_transfers)
    if (wait or wait_converted) and not keep_disks and (problem := _unfinished(found)):
        fail(f"{problem}; keep each disk that has no all-clear, and pass --keep-disks to accept that", EXIT_REFUSED)


def _unfinished(found: RingTransfers) -> str:
    """Return why a script must not go on to erase a node, or an empty string."""
    if needed := [one.node for one in found.former_members if not (one.can_be_erased or one.state == "stopped")]:
        return f"there is no all-clear for {name_list(needed)}"
    if found.staged:
        return "the staged changes were not committed"
    if found.last_change and found.last_change.outcome == "cancelled":
        return "the change was cancelled"
    return ""


async def _wait(client: DynafsClient, found: RingTransfers, *, is_quiet: bool) -> RingTransfers:
    """Show a bar for each node that fetches data, until the ring is stable."""
    with count_bars(is_disabled=is_quiet) as progress:
        bars = {row.node: progress.add_task(row.node, total=row.partitions) for row in found.nodes}
        silent: set[str] = set()
        while found.step != "stable":
            if news := {row.node for row in found.nodes if row.done is None} - silent:
                err.warn(f"no response from {name_list(news)}; `dynafs status` shows whether the change waits for that")
                silent |= news
            for row in found.nodes:
                if row.node in bars:
                    name = row.node + WAITS_FOR_ROOM if row.waits_for_room else row.node
                    completed = max(row.done or 0, row.progress * row.partitions)
                    progress.update(bars[row.node], completed=completed, description=name)
            await asyncio.sleep(POLL_S)
            found = await client.transfers()
        for bar in bars.values():
            progress.update(bar, completed=progress.tasks[bar].total)
    return found


async def _wait_handed_over(client: DynafsClient, found: RingTransfers) -> RingTransfers:
    """Wait while former members make progress. One that is held up ends the wait, and its assessment says why."""
    with waiting_bar("handing over") as update:
        while nodes := [one.node for one in found.former_members if one.state == "handing_over"]:
            update(f"handing over the rest of {name_list(nodes)}", None)
            await asyncio.sleep(POLL_S)
            found = await client.transfers()
    return found


async def _wait_converted(client: DynafsClient, found: RingTransfers, *, is_quiet: bool) -> RingTransfers:
    polls = 0
    most_bytes = 1
    with waiting_bar("converting") as update:
        while found.coding and not found.coding.is_converted:
            text = conversion_in_words(found.coding)
            left_bytes = found.coding.left_bytes
            most_bytes = max(most_bytes, left_bytes or 0)
            update(text, None if left_bytes is None else 1 - left_bytes / most_bytes)
            # A log gets lines in place of the bar.
            if not (is_quiet or sys.stderr.isatty()) and polls % POLLS_PER_LINE == 0:
                err.say(text)
            await asyncio.sleep(POLL_S)
            found = await client.transfers()
            polls = polls + 1
    if not (found.coding or is_quiet):
        out.say("all data is stored as whole replicas")
    return found


def _print_transfers(found: RingTransfers) -> None:
    if found.step == "stable":
        out.say(f"no change in progress; the ring is at epoch {found.epoch}")
    else:
        out.say(f"from epoch {found.epoch} to {found.next_epoch}, {found.step}; `dynafs ring transfers --wait` waits")
    if found.step == "moving":
        for row in found.nodes:
            done = "no response" if row.done is None else f"{row.done} done"
            fetching = f"; {progress_in_words(row.transfer)}" if row.transfer else ""
            fetching = WAITS_FOR_ROOM if row.waits_for_room else fetching
            out.say(f"  {row.node}: {counted(row.partitions, 'partition')}, {done}{fetching}")
    if found.coding:
        out.say(conversion_in_words(found.coding))
        if not found.coding.is_converted:
            out.say("`dynafs ring transfers --wait-converted` waits for the conversion")
    _print_outcome(found)


def _print_outcome(found: RingTransfers) -> None:
    last = found.last_change
    if last is None:
        return
    if last.outcome == "finished":
        out.say("the last change has finished" + (f": {_some(last.changes)}" if last.changes else ""))
    elif last.outcome == "cancelled":
        out.say("the last change was cancelled: the ring is as it was before")
    elif last.outcome == "none":
        out.say("no change has ever been committed")
    if found.staged:
        out.say(f"staged, but not committed: {_some(found.staged)}; see `dynafs ring plan`")
    elif found.step == "stable":
        out.say("nothing is staged")
    for one in found.former_members:
        _print_assessment(one)


def _some(changes: list[str]) -> str:
    more = len(changes) - NAMED_CHANGES_MAX
    return changes_in_words(changes[:NAMED_CHANGES_MAX]) + (f" and {more} more" if more > 0 else "")


def _print_assessment(one: FormerMember) -> None:
    if one.can_be_erased:
        out.say(f"{one.node} has left the ring, and all its data has its replicas elsewhere")
        place = f"on host {one.host} ({one.address}): {one.path}"
        out.say(f"{one.node} can be stopped, and its data directory can be erased {place}")
        out.say(f"the audit log of {one.node} is not handed over: first copy audit.log* from there, if you need it")
    elif one.state == "stopped":
        out.say(f"{one.node} is outside the ring: {one.reason}")
    else:
        out.say(f"{one.node} is outside the ring, but keep its disk: {one.reason}")
