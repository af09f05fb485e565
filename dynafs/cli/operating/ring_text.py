"""The status of the ring for people: one table of machines and nodes, and a sentence for whatever else applies."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence

from dynafs.api.operating.jobs import RunningTransfer
from dynafs.api.operating.ring import Capacity, MachineStatus, MemberStatus, RingStatus
from dynafs.api.times import local_time
from dynafs.cli.inspection.releases import releases_in_words
from dynafs.cli.layout import Row, print_table, say, warn
from dynafs.cli.operating.coding import conversion_in_words, tolerance_in_words
from dynafs.cli.operating.plan_text import changes_in_words
from dynafs.cli.operating.progress import progress_in_words
from dynafs.cli.output import human_size
from dynafs.errors.counts import counted
from dynafs.errors.names import NAMED_MAX, by_name, name_order, short_name_list

_COLUMNS = ("state", "zone", "nodes", "disks", "weight", "share", "used", "free", "size", "rtt")
_JOB_TITLES = {"refill": "resync", "ring": "rebalance"}
#: Smaller differences between clocks may be the delay of the answer.
CLOCK_OFFSET_MS_MIN = 500


def print_status(found: RingStatus, *, with_nodes: bool = False) -> None:
    """Print the ring's status.

    with_nodes: also list each node of a machine.
    """
    nodes = sorted(found.nodes, key=lambda one: name_order(one.node))
    machines = sorted(found.machines, key=lambda one: name_order(one.machine))
    size = f"{counted(len(nodes), 'node')}, {counted(found.n, 'replica')}, {counted(found.partitions, 'partition')}"
    say(f"epoch {found.epoch}: {size}; seen by {found.seen_by}")
    title = "machine" if machines else "node"
    rows = [{title: name, **row} for name, row in _rows(machines, nodes, with_nodes=with_nodes)]
    print_table(rows, (title, *_COLUMNS), optional=("size", "weight", "disks", "rtt"))
    say("")
    _print_machines(machines, nodes)
    for line in releases_in_words({node.node: node.release for node in nodes if node.release}):
        say(f"release {line}")
    _print_absences(nodes)
    _print_drained(machines, nodes)
    _print_disagreements(found, [node for node in nodes if not node.problem])
    _print_transfers(nodes)
    if coding := found.coding:
        say(f"code {coding.code or 'off'}; {conversion_in_words(coding)}")
        say(f"with nothing missing, {tolerance_in_words(coding.survives)}")
    _print_waiting(found)
    _print_change(found)
    _print_space(nodes)
    if found.capacity is not None:
        _print_capacity(found.capacity, [] if with_nodes else machines)


def _rows(machines: list[MachineStatus], nodes: list[MemberStatus], *, with_nodes: bool) -> Iterator[tuple[str, Row]]:
    for machine in machines:
        own = [node for node in nodes if node.machine == machine.machine]
        yield machine.machine, _machine_row(machine, own)
        if with_nodes:
            yield from ((f"  {node.node}", _node_row(node)) for node in own)
    yield from ((node.node, _node_row(node)) for node in nodes if not node.machine)


def _machine_row(one: MachineStatus, nodes: list[MemberStatus]) -> Row:
    is_down = one.down == one.nodes
    state = "down" if is_down else "drained" if one.is_draining else "degraded" if one.down else "up"
    if one.starting and set(one.down) <= set(one.starting):
        state = "starting"
    if state == "up" and any(node.is_refilling for node in nodes):
        state = "resync"
    return {
        "state": state + _phase(nodes),
        "nodes": f"{len(one.nodes) - len(one.down)}/{len(one.nodes)}",
        "disks": str(one.disks),
        "rtt": _round_trip(nodes),
        **_common_cells(one, is_down=is_down),
    }


def _node_row(node: MemberStatus) -> Row:
    return {
        "state": ("up" if node.state.startswith("U") else "down") + _phase([node]),
        "weight": f"{node.weight:g}",
        "rtt": _round_trip([node]),
        **_common_cells(node, is_down=bool(node.problem)),
    }


def _common_cells(one: MachineStatus | MemberStatus, *, is_down: bool) -> Row:
    sizes = {"used": one.bytes, "free": one.free_bytes, "size": one.disk_bytes}
    cells = {title: "?" if is_down or size is None else human_size(size) for title, size in sizes.items()}
    return {"zone": one.zone, "share": f"{one.share:.1%}", **cells}


def _phase(nodes: Iterable[MemberStatus]) -> str:
    """Return what to add to a state if all of these nodes join, or all leave."""
    letters = "".join({node.state[1:] for node in nodes})
    return {"J": ", joining", "L": ", leaving"}.get(letters, "")


def _round_trip(nodes: Iterable[MemberStatus]) -> str:
    """Return the shortest round trip to some nodes."""
    trips_ms = [one.round_trip_ms for one in nodes if one.round_trip_ms is not None]
    return "-" if not trips_ms else "<1 ms" if min(trips_ms) < 1 else f"{min(trips_ms):.0f} ms"


def _say_some(lines: Sequence[str]) -> None:
    """Print the first of many sentences that say the same about different nodes."""
    for line in lines[:NAMED_MAX]:
        say(line)
    if len(lines) > NAMED_MAX:
        say(f"(and {len(lines) - NAMED_MAX} more, which --json lists)")


def _print_machines(machines: list[MachineStatus], nodes: list[MemberStatus]) -> None:
    for one in machines:
        if one.starting:
            say(f"{one.machine} is still starting; not ready yet: {short_name_list(one.starting)}")
        if (down := [node for node in one.down if node not in one.starting]) and one.down != one.nodes:
            causes = dict.fromkeys(node.path_problem for node in nodes if node.node in down and node.path_problem)
            why = "; ".join(causes) or "the machine's log says why"
            say(f"down on {one.machine}: {short_name_list(down)}; {why}")


def _print_drained(machines: list[MachineStatus], nodes: list[MemberStatus]) -> None:
    drained = [one.machine for one in machines if one.is_draining]
    for machine in drained:
        say(f"{machine} is drained: dynafs machine resume {machine}")
    for node in nodes:
        if node.is_draining and node.machine not in drained:
            say(f"{node.node} is drained: dynafs node resume {node.node}")


def _print_absences(nodes: list[MemberStatus]) -> None:
    outages = []
    absences = []
    for node in nodes:
        if node.down_since_unix_ms:
            caveat = " or earlier" if node.may_be_down_longer else ""
            outages.append(f"{node.node} has been down since {local_time(node.down_since_unix_ms)}{caveat}")
        if node.absence:
            rebuilt = "; the others have taken over its data" if node.is_vacated else ""
            absences.append(f"{node.node} is {node.absence}{rebuilt}")
    _say_some(outages)
    _say_some(absences)


def _print_disagreements(found: RingStatus, answering: list[MemberStatus]) -> None:
    for epoch in sorted({node.epoch for node in answering} - {found.epoch, found.next_epoch}):
        say(f"at epoch {epoch}: {short_name_list(node.node for node in answering if node.epoch == epoch)}")
    skewed = [node for node in answering if abs(node.clock_offset_ms) >= CLOCK_OFFSET_MS_MIN]
    skewed.sort(key=lambda node: -abs(node.clock_offset_ms))
    _say_some(
        [f"the clock of {one.node} differs from {found.seen_by} by {one.clock_offset_ms:+d} ms" for one in skewed]
    )


def _print_transfers(nodes: list[MemberStatus]) -> None:
    jobs = defaultdict[str, list[tuple[str, RunningTransfer]]](list)
    for node in nodes:
        for one in node.transfers:
            jobs[_JOB_TITLES.get(one.job, one.job)].append((node.node, one))
    for job, running in jobs.items():
        if len(running) > NAMED_MAX:
            name, one = max(running, key=lambda pair: (pair[1].is_paused, pair[1].left_s or 0))
            say(f"{job} on {len(running)} nodes; the slowest is {name}: {progress_in_words(one)}")
        else:
            for name, one in running:
                say(f"{name}, {job}: {progress_in_words(one)}")
    if idle := short_name_list(node.node for node in nodes if node.is_refilling and not node.transfers):
        say(f"{idle}, resync: waiting for peers, or for requests to the old disk to end")


def _print_waiting(found: RingStatus) -> None:
    staged = {word for change in found.staged for word in change.split()}
    waiting = {name: address for name, address in found.waiting.items() if name not in staged}
    for machine, nodes in by_name(found.waiting_machines):
        if names := [node for node in nodes if node not in found.former and waiting.pop(node, None) is not None]:
            say(f"{machine} waits with {short_name_list(names)}: dynafs ring stage join {machine}")
    for name, address in by_name(waiting):
        where = f" at {address}" if address else ""
        if name in found.former:
            say(f"{name} waits{where} after leaving the ring: dynafs ring transfers")
            continue
        say(f"{name} waits{where}: dynafs ring stage join {name}" + ("" if address else " --address HOST:PORT"))


def _print_change(found: RingStatus) -> None:
    if found.staged:
        say(f"staged: {changes_in_words(found.staged)}; `dynafs ring commit` begins, `dynafs ring clear` discards")
    if found.step != "stable":
        say(f"the ring changes to epoch {found.next_epoch} ({found.step}): dynafs ring transfers")
    if full := short_name_list(node.node for node in found.nodes if node.waits_for_room):
        warn(f"the ring change waits for room on {full}: free space there; `dynafs status` has the other ways")


def _print_space(nodes: list[MemberStatus]) -> None:
    parts = [f"{human_size(sum(node.bytes for node in nodes))} used"]
    if dead_bytes := sum(node.dead_bytes or 0 for node in nodes):
        parts.append(f"{human_size(dead_bytes)} of it reclaimable")
    if saved_bytes := sum(node.saved_bytes or 0 for node in nodes):
        parts.append(f"{human_size(saved_bytes)} saved by compression")
    say(f"{'on the nodes that are up' if any(node.problem for node in nodes) else 'in total'}: {', '.join(parts)}")
    devices = {node.node: node.index_free_bytes for node in nodes if node.index_free_bytes is not None}
    fullest = sorted(devices, key=devices.__getitem__)
    _say_some([f"index device of {node}: {human_size(devices[node])} free" for node in fullest])


def _print_capacity(found: Capacity, machines: list[MachineStatus]) -> None:
    if found.fits_bytes is not None:
        room = f"room for about {human_size(found.fits_bytes)} more"
        say(
            f"{room if found.fits_bytes else 'no room for more objects'} with {found.n} "
            f"{'replica' if found.n == 1 else 'replicas'}, limited by {short_name_list(found.limited_by)}"
        )
    if found.coded_fits_bytes:
        limiting = short_name_list(found.coded_limited_by)
        say(f"or for {human_size(found.coded_fits_bytes)} of large, erasure-coded objects, limited by {limiting}")
    if found.freed_fits_bytes:
        say(f"about {human_size(found.freed_fits_bytes)} once the old replicas of moved data are freed")
    if found.reweighted_fits_bytes:
        say(f"with weights by size, about {human_size(found.reweighted_fits_bytes)}: `dynafs ring stage weights`")
    shared = [nodes for nodes in found.shared if not any(set(nodes) <= set(one.nodes) for one in machines)]
    _say_some([f"{short_name_list(nodes)} share a file system" for nodes in shared])
    if found.unknown:
        say(f"free space is unknown for {short_name_list(found.unknown)} (down)")


def role_in_words(role: str) -> str:
    """Return the manual's word for the role of a node in an object's preference list."""
    return "replica" if role == "owner" else role
