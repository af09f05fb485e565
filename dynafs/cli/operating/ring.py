"""`dynafs ring status`, `check`, `history` and `locate`: look at the ring."""

import shlex
from collections.abc import Iterable
from typing import Annotated

import typer
from rich.table import Table

from dynafs.api.operating.placement import Places
from dynafs.api.operating.ring import Capacity, MachineStatus, MemberStatus, RingHistory, RingStatus
from dynafs.api.times import local_time
from dynafs.cli.connection import Connection, connected
from dynafs.cli.inspection.releases import releases_in_words
from dynafs.cli.operating.coding import conversion_in_words, tolerance_in_words
from dynafs.cli.operating.healing import add_healing_commands
from dynafs.cli.operating.progress import progress_in_words
from dynafs.cli.operating.recovery import recover
from dynafs.cli.operating.ring_choice import choose
from dynafs.cli.operating.staging import add_staging_commands
from dynafs.cli.operating.transition import add_transition_commands
from dynafs.cli.operating.trust import add_trust_commands
from dynafs.cli.options import shared_options
from dynafs.cli.output import EXIT_REFUSED, human_size, split_target
from dynafs.cli.targets import path_argument
from dynafs.cli.terminal import err, out
from dynafs.client.requests.urls import quoted_name
from dynafs.config.user_files import expand_home
from dynafs.errors.counts import counted

#: Exit code of `check` when some files cannot be read or written.
EXIT_BROKEN = 2

ring_app = typer.Typer(no_args_is_help=True, rich_markup_mode=None, callback=shared_options)


@ring_app.command()
@connected
def status(
    connection: Connection,
    with_nodes: Annotated[bool, typer.Option("--nodes", help="Also list each node of a machine.")] = False,
) -> None:
    """Show all machines and nodes, their capacity, and changes of the ring that are staged or under way.

    For health, prefer `dynafs status`, and for sizes `dynafs du` or `dynafs space`; this adds each node's share.
    """
    connection.report(lambda client: client.ring_status(), lambda found: _print_status(found, with_nodes=with_nodes))


def _round_trip(nodes: Iterable[MemberStatus]) -> str:
    """Return the shortest round trip to some nodes."""
    trips_ms = [one.round_trip_ms for one in nodes if one.round_trip_ms is not None]
    return "-" if not trips_ms else "<1 ms" if min(trips_ms) < 1 else f"{min(trips_ms):.0f} ms"


def _print_machines(machines: list[MachineStatus], nodes: list[MemberStatus]) -> None:
    table = Table(
        "machine",
        "state",
        "zone",
        "nodes",
        "disks",
        "share",
        "used",
        "free",
        "size",
        "rtt",
        box=None,
        pad_edge=False,
    )
    for one in machines:
        is_down = one.down == one.nodes
        state = "down" if is_down else "drained" if one.is_draining else "degraded" if one.down else "up"
        if one.starting and set(one.down) <= set(one.starting):
            state = "starting"
        if state == "up" and any(node.is_refilling for node in nodes if node.machine == one.machine):
            state = "refill"
        sizes = ("?" if is_down else human_size(size) for size in (one.bytes, one.free_bytes, one.disk_bytes))
        up = f"{len(one.nodes) - len(one.down)}/{len(one.nodes)}"
        round_trip = _round_trip(node for node in nodes if node.machine == one.machine)
        table.add_row(one.machine, state, one.zone, up, str(one.disks), f"{one.share:.1%}", *sizes, round_trip)
    out.print(table)
    for one in machines:
        if one.starting:
            out.say(f"{one.machine} is still starting; not ready yet: {', '.join(one.starting)}")
        if (down := [node for node in one.down if node not in one.starting]) and one.down != one.nodes:
            causes = dict.fromkeys(node.path_problem for node in nodes if node.node in down and node.path_problem)
            why = "; ".join(causes) or "the machine's log says why"
            out.say(f"down on {one.machine}: {', '.join(down)}; {why}")
        if one.is_draining:
            out.say(f"{one.machine} is drained: dynafs machine resume {one.machine}")


def _print_nodes(nodes: list[MemberStatus]) -> None:
    table = Table(
        "node",
        "state",
        "zone",
        "weight",
        "replicas",
        "share",
        "stored",
        "epoch",
        "clock",
        "dead",
        "rtt",
        box=None,
        pad_edge=False,
    )
    for node in nodes:
        dead = "?" if node.dead_bytes is None else human_size(node.dead_bytes)
        reported = (human_size(node.bytes), str(node.epoch), f"{node.clock_offset_ms:+d} ms", dead)
        table.add_row(
            node.node,
            _state_in_words(node.state),
            node.zone,
            f"{node.weight:g}",
            str(node.partitions),
            f"{node.share:.1%}",
            *(("?",) * len(reported) if node.problem else reported),
            _round_trip([node]),
        )
    out.print(table)


def _print_status(found: RingStatus, *, with_nodes: bool = False) -> None:
    copies = counted(found.n, "replica")
    out.say(f"epoch {found.epoch}, {counted(found.partitions, 'partition')} x {copies}, seen by {found.seen_by}")
    if found.machines:
        _print_machines(found.machines, found.nodes)
    if listed := [node for node in found.nodes if with_nodes or not node.machine]:
        _print_nodes(listed)
    for line in releases_in_words({node.node: node.release for node in found.nodes if node.release}):
        out.say(f"release {line}")
    _print_absences(found.nodes)
    drained = {one.machine for one in found.machines if one.is_draining}
    for node in found.nodes:
        if node.is_draining and node.machine not in drained:
            out.say(f"{node.node} is drained: dynafs node resume {node.node}")
        for one in node.transfers:
            out.say(f"{node.node}, {one.job}: {progress_in_words(one)}")
        if node.is_refilling and not node.transfers:
            out.say(f"{node.node}, refill: waiting for its peers, or for requests to the old disk to end")
    if coding := found.coding:
        out.say(f"code {coding.code or 'off'}; {conversion_in_words(coding)}")
        out.say(f"with nothing missing, {tolerance_in_words(coding.survives)}")
    _print_waiting(found)
    _print_change(found)
    if found.capacity is not None:
        out.say("")
        if listed:
            _print_space(listed)
        _print_capacity(found.capacity, [] if with_nodes else found.machines)


def _print_change(found: RingStatus) -> None:
    if found.staged:
        out.say(f"staged: {', '.join(found.staged)}; `dynafs ring commit` begins, `dynafs ring clear` discards")
    if found.step != "stable":
        out.say(f"the ring changes to epoch {found.next_epoch} ({found.step}): dynafs ring transfers")
    if full := ", ".join(node.node for node in found.nodes if node.waits_for_room):
        out.warn(f"the ring change waits for room on {full}: free space there; `dynafs status` has the other ways")


def _print_absences(nodes: list[MemberStatus]) -> None:
    for node in nodes:
        if node.down_since_unix_ms:
            doubt = " or earlier" if node.may_be_down_longer else ""
            out.say(f"{node.node} has been down since {local_time(node.down_since_unix_ms)}{doubt}")
        if node.absence:
            rebuilt = "; the others have taken over its data" if node.is_vacated else ""
            out.say(f"{node.node} is {node.absence}{rebuilt}")


def _print_waiting(found: RingStatus) -> None:
    staged = {word for change in found.staged for word in change.split()}
    waiting = {name: address for name, address in found.waiting.items() if name not in staged}
    for machine, nodes in found.waiting_machines.items():
        if names := [node for node in nodes if waiting.pop(node, None) is not None]:
            out.say(f"{machine} waits with {', '.join(names)}: dynafs ring stage join {machine}")
    for name, address in waiting.items():
        where = f" at {address}" if address else ""
        out.say(f"{name} waits{where}: dynafs ring stage join {name}" + ("" if address else " --address HOST:PORT"))


def _print_space(nodes: list[MemberStatus]) -> None:
    table = Table("node", "used", "reclaimable", "free", "disk", "saved", box=None, pad_edge=False)
    for node in nodes:
        sizes = (node.bytes, node.dead_bytes, node.free_bytes, node.disk_bytes, node.saved_bytes)
        table.add_row(node.node, *("?" if node.problem or size is None else human_size(size) for size in sizes))
    out.print(table)
    for node in nodes:
        if node.index_free_bytes is not None:
            out.say(f"index device of {node.node}: {human_size(node.index_free_bytes)} free")


def _print_capacity(found: Capacity, machines: list[MachineStatus]) -> None:
    if found.fits_bytes is not None:
        room = f"room for {'at most' if found.unknown else 'about'} {human_size(found.fits_bytes)} more"
        out.say(
            f"{room if found.fits_bytes else 'no room for more objects'} with {found.n} "
            f"{'replica' if found.n == 1 else 'replicas'}, limited by {', '.join(found.limited_by)}"
        )
    if found.coded_fits_bytes:
        limiting = ", ".join(found.coded_limited_by)
        out.say(f"or for {human_size(found.coded_fits_bytes)} of large, erasure-coded objects, limited by {limiting}")
    if found.freed_fits_bytes:
        out.say(f"about {human_size(found.freed_fits_bytes)} once the old copies of moved data are freed")
    if found.reweighted_fits_bytes:
        out.say(f"with weights by size, about {human_size(found.reweighted_fits_bytes)}: `dynafs ring stage weights`")
    for nodes in found.shared:
        if not any(set(nodes) <= set(one.nodes) for one in machines):
            out.say(f"{', '.join(nodes)} share a file system")
    if found.unknown:
        out.say(f"free space is unknown for {', '.join(found.unknown)} (down, or an older version)")


def _state_in_words(state: str) -> str:
    """Return the words for the two letters of a member's state."""
    phase = {"J": ", joining", "L": ", leaving"}.get(state[1:], "")
    return ("up" if state.startswith("U") else "down") + phase


@ring_app.command()
@connected
def check(connection: Connection) -> None:
    """List problems of the ring. Prefer `dynafs status`, which also checks the data; this checks only the ring.

    Exit code 0: none; 1: some; 2: some objects cannot be read or written.
    """
    found = connection.talk(lambda client: client.ring_status())
    connection.show(found, _print_problems)
    if not found.has_quorum or found.has_failing_buckets:
        raise typer.Exit(EXIT_BROKEN)
    if found.problems:
        raise typer.Exit(EXIT_REFUSED)


def _print_problems(found: RingStatus) -> None:
    for problem in found.problems:
        out.say(problem)
    if not found.problems:
        out.say(f"epoch {found.epoch}: all {len(found.nodes)} nodes are up and agree")
    if not found.is_shut_out:
        _print_remedies(found)


def _print_remedies(found: RingStatus) -> None:
    stopped = [one for one in found.nodes if one.problem and not one.is_shut_out]
    for machine in found.machines:
        if {one.node for one in stopped}.issuperset(machine.nodes):
            err.say(f"Start the machine {machine.machine} again.")
        elif {one.node for one in stopped if not one.path_problem} & set(machine.down) - set(machine.starting):
            err.say(
                f"See the log of {machine.machine}. After replacing a disk, run `dynafs machine init-disk DIR` there."
            )
    if down := [one.node for one in stopped if not one.machine]:
        name = down[0] if len(down) == 1 else "NODE"
        err.say(
            f"Start {', '.join(down)} again. A node whose disk is lost starts on an empty one under its old name; with "
            f"--data, it needs --join and a token from `dynafs join-token --replace {name}` on another node."
        )


@ring_app.command()
@connected
def history(connection: Connection) -> None:
    """Show the changes of the ring that a node has seen."""
    connection.report(lambda client: client.ring_history(), _print_history)


def _print_history(found: RingHistory) -> None:
    table = Table("epoch", "began", "ended", "outcome", "changes", box=None, pad_edge=False)
    for past in found.rings:
        began = _when(past.began_unix_ms)
        ended = _when(past.ended_unix_ms)
        table.add_row(str(past.epoch), began, ended, past.outcome, ", ".join(past.changes))
    out.print(table)


def _when(unix_ms: int) -> str:
    return local_time(unix_ms) if unix_ms else "-"


@ring_app.command()
@connected
def locate(
    connection: Connection,
    target: Annotated[str, path_argument("An object, whether or not it exists.")],
) -> None:
    """Show where the ring places an object: its replica nodes (role `owner`) and their fallbacks.

    Prefer `dynafs explain`, which shows what they hold; this adds their addresses, and a curl command for each.
    """
    bucket, path = split_target(target)

    def render(found: Places) -> None:
        _print_places(found, connection.url.partition(":")[0], connection.ca, has_token=bool(connection.token))

    connection.report(lambda client: client.locate(bucket, path), render)


def _print_places(found: Places, scheme: str, ca: str, *, has_token: bool) -> None:
    out.say(f"partition {found.partition}")
    table = Table("role", "state", "node", "zone", "address", box=None, pad_edge=False)
    for node in found.nodes:
        table.add_row(node.role, "up" if node.is_up else "down", node.node, node.zone, node.address)
    out.print(table)
    options = "-H 'Authorization: Bearer '\"$DYNAFS_TOKEN\" " if has_token else ""
    if ca:
        options += f"--cacert {shlex.quote(expand_home(ca))} "
    route = f"/v1/files/{quoted_name(found.bucket, found.path)}"
    for node in found.nodes:
        if node.role == "owner" and node.http:
            out.say(f"curl -I {options}{shlex.quote(f'{scheme}://{node.http}{route}')}")


add_staging_commands(ring_app)
add_transition_commands(ring_app)
add_trust_commands(ring_app)
add_healing_commands(ring_app)
ring_app.command()(recover)
ring_app.command()(choose)
