"""`dynafs ring stage`, `ring plan` and `ring clear`: prepare changes of the ring, and see what they move."""

from collections import defaultdict
from collections.abc import Iterator
from typing import Annotated

import typer
from rich.table import Table

from dynafs.api.operating.ring import RingPlan
from dynafs.api.operating.ring_changes import (
    Join,
    Leave,
    Replace,
    RingChange,
    SetCode,
    SetCopies,
    SetWeight,
    SetWeights,
    SetZone,
)
from dynafs.cli.arguments import (
    node_callback,
    optional_address_callback,
    optional_zone_callback,
    weight_callback,
    zone_callback,
)
from dynafs.cli.connection import Connection, connected
from dynafs.cli.operating.coding import print_planned_code
from dynafs.cli.operating.ring_errors import changing_ring
from dynafs.cli.options import shared_options
from dynafs.cli.output import human_size
from dynafs.cli.terminal import out
from dynafs.errors.counts import counted

#: Excess of the fullest node over its share from which the plan mentions it.
UNEVEN_MIN = 0.01
#: The fewest copies with which reads and writes outlast the loss of a node.
COPIES_ADVISED = 3
#: A warning counts more nodes or zones than this instead of naming them.
NAMED_MAX = 5

stage_app = typer.Typer(no_args_is_help=True, rich_markup_mode=None, callback=shared_options)

#: Not checked: a member that joined before there was a rule for names can have any.
NodeArgument = Annotated[str, typer.Argument(metavar="NODE", help="A member's name.")]
NewNodeArgument = Annotated[str, typer.Argument(metavar="NODE", help="A new node or machine.", callback=node_callback)]
ZoneOption = Annotated[
    str,
    typer.Option(
        "--zone",
        metavar="ZONE",
        help="Its failure domain; default: what its settings say.",
        show_default=False,
        callback=optional_zone_callback,
    ),
]
WeightOption = Annotated[
    float | None,
    typer.Option(
        "--weight",
        metavar="WEIGHT",
        help="Its share of the data, relative to others; default: by the size of its disk.",
        callback=weight_callback,
    ),
]
AddressOption = Annotated[
    str,
    typer.Option(
        "--address",
        metavar="HOST:PORT",
        help="Its address for peers; default: what it reports once it runs.",
        show_default=False,
        callback=optional_address_callback,
    ),
]


def add_staging_commands(app: typer.Typer) -> None:
    """Register the commands below `ring`."""
    app.add_typer(stage_app, name="stage", help="Prepare changes. No data moves before `dynafs ring commit`.")
    app.command()(plan)
    app.command()(clear)


@stage_app.command()
@connected
def join(
    connection: Connection,
    node: NewNodeArgument,
    zone: ZoneOption = "",
    weight: WeightOption = None,
    address: AddressOption = "",
) -> None:
    """Add a node, or all waiting nodes of a machine."""
    _stage(connection, Join(node, weight, zone or None, address))


@stage_app.command()
@connected
def leave(
    connection: Connection,
    node: NodeArgument,
    is_machine: Annotated[bool, typer.Option("--machine", help="NODE is a machine: remove all its nodes.")] = False,
) -> None:
    """Remove a node; the others take over its data."""
    _stage(connection, Leave(node, is_machine))


@stage_app.command()
@connected
def replace(
    connection: Connection,
    node: NodeArgument,
    by: Annotated[str, typer.Argument(metavar="BY", help="The node that takes its place.", callback=node_callback)],
    address: AddressOption = "",
    weight: WeightOption = None,
) -> None:
    """Replace a node by a new one, which takes over its data.

    It also takes over the weight, unless its disk has another size.
    """
    _stage(connection, Replace(node, by, weight, address=address))


@stage_app.command()
@connected
def weight(
    connection: Connection,
    node: NodeArgument,
    weight: Annotated[
        float, typer.Argument(help="Its share of the data, relative to others.", callback=weight_callback)
    ],
) -> None:
    """Change a node's share of the data."""
    _stage(connection, SetWeight(node, weight))


@stage_app.command()
@connected
def weights(connection: Connection) -> None:
    """Give all nodes weights by the sizes of their disks.

    This replaces weights that were set by hand. `dynafs status` says when it would give more room.
    """
    _stage(connection, SetWeights())


@stage_app.command()
@connected
def zone(
    connection: Connection,
    node: NodeArgument,
    zone: Annotated[str, typer.Argument(help="Its failure domain.", callback=zone_callback)],
) -> None:
    """Change the failure domain of a node, and of the others on its machine."""
    _stage(connection, SetZone(node, zone))


@stage_app.command()
@connected
def copies(
    connection: Connection,
    number: Annotated[int, typer.Argument(metavar="N", min=1, help="Replicas of every object, each on another node.")],
) -> None:
    """Raise the number of replicas.

    Stage the nodes that join first. The number cannot be lowered again.
    """
    _stage(connection, SetCopies(number))


@stage_app.command()
@connected
def code(
    connection: Connection,
    code: Annotated[str, typer.Argument(metavar="CODE", help="4+2, or off for whole replicas.")],
) -> None:
    """Turn erasure coding on or off.

    With 4+2, large objects take 1.5 bytes per byte. Stored data is converted in the background, in both directions.
    """
    _stage(connection, SetCode(code))


@connected
def plan(connection: Connection) -> None:
    """Show what the staged changes move.

    Also shows the balance after them, and which nodes or zones can then be lost.
    """
    connection.report(lambda client: client.ring_plan(), print_plan)


@connected
def clear(connection: Connection) -> None:
    """Discard all staged changes."""
    connection.report(lambda client: changing_ring(client.clear_staged()), print_plan)


def _stage(connection: Connection, change: RingChange) -> None:
    connection.report(lambda client: changing_ring(client.stage(change)), print_plan)


def print_plan(found: RingPlan) -> None:
    """Print the plan for the staged changes."""
    if not found.staged:
        out.say(f"nothing is staged; the ring stays at epoch {found.epoch}")
        return
    out.say(f"staged for epoch {found.epoch + 1}, plan {found.hash}:")
    for change in found.staged:
        out.say(f"  {change}")
    for node, key in found.keys.items():
        out.say(f"  {node} has key {key}; compare it with `node.started` in its log")
    _print_nodes(found)
    out.say(_moves(found))
    if found.moves > found.moves_min:
        out.say(f"at least {found.moves_min} have to")
    if found.imbalance >= UNEVEN_MIN:
        out.say(f"the fullest node then has {found.imbalance:.1%} more than its share")
    for row in found.transfers:
        slots = f" and {counted(row.slots, 'slot')}" if row.slots else ""
        out.say(f"  {counted(row.copies, 'replica')}{slots} from {row.source} to {row.to}")
    _print_quorums(found)
    _print_risks(found)


def print_summary(found: RingPlan) -> None:
    """Print the staged changes, how much they move, and the warnings."""
    for change in found.staged:
        out.say(change)
    out.say(f"{_moves(found)}; `dynafs ring plan` shows more")
    _print_quorums(found)
    _print_risks(found)


def _moves(found: RingPlan) -> str:
    total = found.partitions * found.n
    if found.coding and not (found.moves or found.coding.slot_moves):
        return "no partition changes its nodes"
    slots = f" and {found.coding.slot_moves} slots of fragments" if found.coding and found.coding.slot_moves else ""
    return f"{found.moves} of {total} partition replicas{slots} move, about {human_size(found.moves_bytes)}"


def _print_quorums(found: RingPlan) -> None:
    if found.quorums:
        out.say(f"replicas go from {found.n_before} to {found.n} and cannot be lowered again; quorums:")
    for one in found.quorums:
        names = ", ".join(["new buckets", *one.buckets] if one.is_default else one.buckets)
        more = f" and {one.bucket_count - len(one.buckets)} more" if one.bucket_count > len(one.buckets) else ""
        out.say(f"  r={one.r} w={one.w} (now r={one.r_before} w={one.w_before}) for {names}{more}")


def _print_nodes(found: RingPlan) -> None:
    slots = ("slots",) if found.coding else ()
    table = Table("node", "zone", "weight", "replicas", *slots, "to fetch", box=None, pad_edge=False)
    for node in found.nodes:
        table.add_row(
            node.node,
            node.zone,
            f"{node.weight:g}",
            f"{node.before} -> {node.after}",
            *([f"{node.slots_before} -> {node.slots_after}"] if slots else ()),
            f"{node.incoming} replicas, {human_size(node.incoming_bytes)}"
            if node.incoming
            else human_size(node.incoming_bytes),
        )
    out.print(table)


def _print_risks(found: RingPlan) -> None:
    if found.n == 1:
        # Every other risk follows from this one, or is small beside it.
        is_short = sum(node.after > 0 for node in found.nodes) < COPIES_ADVISED
        first = (
            f"stage joins until there are {COPIES_ADVISED} nodes, then" if is_short else f"to keep {COPIES_ADVISED},"
        )
        command = f"dynafs ring stage copies {COPIES_ADVISED}"
        out.warn(f"every object has one replica, which is lost with its node; {first} run: {command}")
        for shortage in found.shortages:
            out.warn(shortage)
        return
    if found.n == 2:
        out.warn("with 2 replicas, strongly consistent reads and writes need both; with 3, one node may be down")
    if found.coding:
        print_planned_code(found.coding)
    losses = list(_loss_warnings(found))
    for warning in (*found.warnings, *losses):
        out.warn(warning)
    if not losses and not found.coding:
        out.say(f"after the loss of any one node or zone, {counted(found.w, 'replica')} or more are left of all data")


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
    *others, last = names
    return f"{kind} {', '.join(others)} or {last}" if others else f"{kind} {last}"
