"""The plan of a ring change for people: what moves, the balance afterwards, the risks, and then the nodes."""

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby

from dynafs.api.operating.ring import PlannedNode, RingPlan
from dynafs.cli.layout import Row, print_table, say, warn
from dynafs.cli.operating.coding import print_planned_code
from dynafs.cli.output import human_size
from dynafs.errors.counts import counted
from dynafs.errors.names import NAMED_MAX, by_name, in_order, name_list, name_order

#: Excess of the fullest node over its share from which the balance counts as uneven.
UNEVEN_MIN = 0.01
#: The fewest copies with which reads and writes outlast the loss of a node.
COPIES_ADVISED = 3
#: Of more nodes, the table has those that change most, and one row for the others.
ROWS_MAX = 12


def print_plan(found: RingPlan) -> None:
    """Print the plan for the staged changes."""
    if not found.staged:
        say(f"nothing is staged; the ring stays at epoch {found.epoch}")
        return
    say(f"staged for epoch {found.epoch + 1}, plan {found.hash}: {changes_in_words(found.staged)}")
    _print_effects(found)
    say("")
    _print_nodes(found)
    say("")
    for node, key in by_name(found.keys):
        say(f"{node} has key {key}")
    if found.keys:
        say("compare each new node's key with `node.started` in its log")
    say("`dynafs ring commit` begins, `dynafs ring clear` discards")


def print_summary(found: RingPlan) -> None:
    """Print the plan without its nodes."""
    say(changes_in_words(found.staged))
    _print_effects(found)


def changes_in_words(changes: Iterable[str]) -> str:
    """Return all changes as one list. It is never shortened, because operators confirm it."""
    runs = groupby(changes, key=lambda change: change.partition(" ")[0])
    ordered = (change for _, run in runs for change in in_order(run))
    return ", ".join(map(_change_in_words, ordered))


def _change_in_words(change: str) -> str:
    """Programs read the API's words, so only what people see gets those of the manual."""
    change = re.sub("^copies ", "replication factor ", change)
    return change.replace("converted to copies", "converted to replicas")


def _print_effects(found: RingPlan) -> None:
    say(f"moves: {_moves(found)}")
    if found.imbalance >= UNEVEN_MIN:
        say(f"balance: the fullest node then has {found.imbalance:.1%} more than its fair share")
    else:
        say(f"balance: even; the fullest node is then within {UNEVEN_MIN:.0%} of its fair share")
    _print_quorums(found)
    _print_risks(found)


def _moves(found: RingPlan) -> str:
    parts = []
    if found.moves:
        parts.append(f"{found.moves / (found.partitions * found.n):.1%} of all replicas")
    if found.coding and found.coding.slot_moves:
        slots = sum(one.slots_after for one in found.nodes)
        parts.append(f"{found.coding.slot_moves / slots:.1%} of all fragments")
    if not parts:
        return "no partition changes its nodes"
    takers = {one.to for one in found.transfers}
    to = name_list(takers) if len(takers) <= NAMED_MAX else f"{len(takers)} nodes"
    text = f"about {human_size(found.moves_bytes)} ({' and '.join(parts)}) to {to}"
    if found.moves > found.moves_min:
        text += f"; the new shares alone need {found.moves_min / (found.partitions * found.n):.1%}"
    return text


def _print_quorums(found: RingPlan) -> None:
    if found.quorums:
        say(f"replicas go from {found.n_before} to {found.n} and cannot be lowered again; quorums:")
    for one in found.quorums:
        names = ", ".join(["new buckets", *one.buckets] if one.is_default else one.buckets)
        more = f" and {one.bucket_count - len(one.buckets)} more" if one.bucket_count > len(one.buckets) else ""
        say(f"- r={one.r} w={one.w} (now r={one.r_before} w={one.w_before}) for {names}{more}")


def _print_nodes(found: RingPlan) -> None:
    named = {word for change in found.staged for word in change.split()}
    ranked = sorted(
        found.nodes, key=lambda one: (one.node not in named, -abs(one.after - one.before), name_order(one.node))
    )
    count = len(ranked) if len(ranked) <= ROWS_MAX else NAMED_MAX
    rows: list[Row] = [
        {"node": one.node, "zone": one.zone, "weight": f"{one.weight:g}", **_figures([one], found.nodes)}
        for one in sorted(ranked[:count], key=lambda one: name_order(one.node))
    ]
    if others := ranked[count:]:
        rows.append({"node": f"{len(others)} others", **_figures(others, found.nodes)})
    print_table(rows, ("node", "zone", "weight", "share", "fragments", "to fetch"), optional=("weight",))
    if others:
        say("(`dynafs ring plan --json` lists every node and transfer)")


def _figures(some: Sequence[PlannedNode], nodes: Sequence[PlannedNode]) -> Row:
    """Return the shares of some nodes together, before and after the change, and what they fetch."""

    def share(field: str) -> str:
        total = sum(getattr(one, field) for one in nodes)
        return f"{sum(getattr(one, field) for one in some) / (total or 1):.1%}"

    has_fragments = any(one.slots_after for one in nodes)
    return {
        "share": f"{share('before')} -> {share('after')}",
        "fragments": f"{share('slots_before')} -> {share('slots_after')}" if has_fragments else "",
        "to fetch": human_size(sum(one.incoming_bytes for one in some)),
    }


def _print_risks(found: RingPlan) -> None:
    warnings = list(found.warnings)
    if found.down:
        warn(warnings.pop(0))
    if found.n == 1:
        # Every other risk follows from this one, or is small beside it.
        is_short = sum(node.after > 0 for node in found.nodes) < COPIES_ADVISED
        first = (
            f"stage joins until there are {COPIES_ADVISED} nodes, then" if is_short else f"to keep {COPIES_ADVISED},"
        )
        command = f"dynafs ring stage copies {COPIES_ADVISED}"
        warn(f"every object has one replica, which is lost with its node; {first} run: {command}")
        _print_shortages(found.shortages)
        return
    if found.n == 2:
        warn("with 2 replicas, strongly consistent reads and writes need both; with 3, one node may be down")
    if found.coding:
        print_planned_code(found.coding)
    losses = list(_loss_warnings(found))
    for warning in (*warnings, *losses):
        if warning not in found.shortages:
            warn(warning)
    _print_shortages(found.shortages)
    if not (losses or found.coding or found.down):
        say(f"risk: all data keeps at least {counted(found.w, 'replica')} if any one node or zone is lost")


def _print_shortages(shortages: Sequence[str]) -> None:
    for shortage in in_order(shortages)[:NAMED_MAX]:
        warn(shortage)
    if (more := len(shortages) - NAMED_MAX) > 0:
        warn(f"{counted(more, 'more disk lacks', 'more disks lack')} room; `dynafs ring plan --json` lists all")


def _loss_warnings(found: RingPlan) -> Iterator[str]:
    """Yield the warnings of nodes and zones whose loss would leave fewer copies than a write needs."""
    names = defaultdict[str, list[str]](list)
    counts: set[int] = set()
    for loss in found.losses:
        below = sum(count for left, count in loss.copies.items() if left < found.w)
        if loss.kind == "zone" and set(loss.copies) == {0}:
            yield f"all replicas are in zone {loss.name}: without it, nothing can be read"
        elif below:
            names[loss.kind].append(loss.name)
            counts.add(below)
    if counts:
        lost = ", or ".join(_any_of(*one) for one in sorted(names.items()))
        most = ("up to " if len(counts) > 1 else "") + counted(max(counts), "partition")
        yield f"losing {lost} leaves {most} with fewer than {counted(found.w, 'replica')}"


def _any_of(kind: str, names: list[str]) -> str:
    if len(names) > NAMED_MAX:
        return f"any of {len(names)} {kind}s"
    *others, last = in_order(names)
    return f"{kind} {', '.join(others)} or {last}" if others else f"{kind} {last}"
