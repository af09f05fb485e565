"""`dynafs status`: whether the data is safe, on one screen."""

import re
from functools import partial
from typing import Annotated

import typer
from rich.table import Table

from dynafs.api.operating.jobs import RunningTransfer
from dynafs.api.operating.status import ClusterStatus, Disk
from dynafs.api.times import local_time
from dynafs.cli.connection import Connection, connected
from dynafs.cli.drawing import marked
from dynafs.cli.inspection.releases import releases_in_words
from dynafs.cli.operating.coding import conversion_in_words, tolerance_in_words
from dynafs.cli.operating.progress import progress_in_words
from dynafs.cli.output import EXIT_USAGE, fail, human_size, usage_errors
from dynafs.cli.probe.report import ProbeReport
from dynafs.cli.terminal import out
from dynafs.errors.names import name_list

#: {verdict: its colour and exit code}
VERDICTS = {"healthy": ("green", 0), "warning": ("yellow", 1), "degraded": ("yellow", 1)}
BROKEN = "red", 2
#: Most disks, problems or jobs that are listed; --json has all.
ROWS_MAX = 12
#: A job that runs on more nodes gets one line for all of them.
NODES_OF_JOB_MAX = 4
#: A semicolon outside of parentheses.
_CLAUSE_END = re.compile(r"; (?![^()]*\))")


@connected
def status(
    connection: Connection,
    s3_url: Annotated[
        str, typer.Argument(metavar="[S3_URL]", help="With --probe: a proxy or load balancer.", show_default=False)
    ] = "",
    probe: Annotated[
        bool,
        typer.Option(
            "--probe",
            help="Also write, read and delete objects as a client on this machine, at every node's address or S3_URL.",
        ),
    ] = False,
) -> None:
    """Show whether the data is safe, and what to do next.

    Exit code 0: all is well; 1: something needs attention; 2: some data cannot be read or written, or no node answers.
    """
    if s3_url and not probe:
        fail("a URL goes with --probe; to choose the node that is asked, use --url", EXIT_USAGE)
    verdict = _probe(connection, s3_url) if probe else _ask(connection)
    if code := VERDICTS.get(verdict, BROKEN)[1]:
        raise typer.Exit(code)


def _ask(connection: Connection) -> str:
    found = connection.talk(lambda client: client.status())
    connection.show(found, _print_status)
    return found.verdict


def _probe(connection: Connection, s3_url: str) -> str:
    from dynafs.cli.probe.running import origin_of, probe  # noqa: PLC0415

    with usage_errors():
        origin = s3_url and origin_of(s3_url)
    found = connection.talk(partial(probe, connection, origin))
    connection.show(found, _print_probe)
    return found.verdict


def _print_probe(found: ProbeReport) -> None:
    _print_verdict(found)
    out.say("")
    lines = []
    for one in sorted(found.addresses, key=lambda one: not one.failed):
        steps = [*one.passed, f"{one.failed} FAILED"] if one.failed else one.passed
        lines.append(f"{one.name}: {', '.join(steps)}")
    _print_some(f"{'Probed:':12}", lines)
    _print_next(found.next_step)


def _print_verdict(found: ClusterStatus | ProbeReport) -> None:
    colour = VERDICTS.get(found.verdict, BROKEN)[0]
    if colour == "green" and isinstance(found, ClusterStatus) and not (found.survives and found.survives.disks):
        # Green would promise too much, and yellow is for problems.
        colour = "cyan"
    is_importing = isinstance(found, ClusterStatus) and found.import_progress
    label = marked("cyan", "importing") if is_importing else marked(colour, found.verdict)
    out.print(label, f" {found.summary}", sep=":", soft_wrap=True)
    _print_some("  - ", [one.text for one in found.problems])


def _print_status(found: ClusterStatus) -> None:
    _print_verdict(found)
    if found.verdict != "unknown":
        out.say("")
        _print_disks(found.disks)
        out.say("")
        for title, lines in _facts(found).items():
            _print_some(f"{title + ':':12}", lines)
    _print_next(found.next_step)


def _print_next(advice: str) -> None:
    step, *rest = _CLAUSE_END.split(advice or "nothing to do")
    out.say(f"{'Next:':12}{step}")
    for line in rest:
        out.say(f"{'':12}- {line}")


def _print_some(head: str, lines: list[str]) -> None:
    more = [f"and {len(lines) - ROWS_MAX} more, which --json lists"] if len(lines) > ROWS_MAX else []
    for line in [*lines[:ROWS_MAX], *more]:
        out.say(head + line)
        head = head if head.endswith("- ") else " " * len(head)


def _fill(disk: Disk) -> float:
    return 1 - (disk.free_bytes or 0) / disk.size_bytes if disk.size_bytes else 0.0


def _print_disks(disks: list[Disk]) -> None:
    shown = sorted(disks, key=lambda one: (one.state == "ok", -_fill(one)))[:ROWS_MAX]
    table = Table("machine", box=None, pad_edge=False)
    table.add_column("disk", overflow="fold")
    for title in ("state", "stored", "free", "full"):
        table.add_column(title, no_wrap=True)
    for one in (disk for disk in disks if disk in shown):
        known = (human_size(one.bytes), human_size(one.free_bytes or 0), f"{_fill(one):.0%}")
        state = "resyncing" if one.state == "refilling" else one.state
        table.add_row(one.machine, one.path or "?", state, *(known if one.size_bytes else ("?",) * len(known)))
    out.print(table)
    if len(disks) > len(shown):
        out.say(f"and {len(disks) - len(shown)} more disks, which --json lists")


def _facts(found: ClusterStatus) -> dict[str, list[str]]:
    code = f", large ones with the code {found.coding.code}" if found.coding and found.coding.code else ""
    facts = {"Replicas": [f"{found.n} of each object{code}"]}
    if found.survives is not None:
        facts["Safety"] = [tolerance_in_words(found.survives)]
    if (fits_bytes := found.capacity.fits_bytes) is not None:
        coded_bytes = found.capacity.coded_fits_bytes
        large = f", or {human_size(coded_bytes)} of large objects" if coded_bytes else ""
        facts["Room"] = [f"about {human_size(fits_bytes)} more{large}"]
        kind = "" if coded_bytes is None else " of large objects"
        if room_bytes := found.capacity.freed_fits_bytes:
            facts["Room"].append(f"about {human_size(room_bytes)}{kind} once the old replicas of moved data are freed")
        if room_bytes := found.capacity.reweighted_fits_bytes:
            facts["Room"].append(f"about {human_size(room_bytes)}{kind} after `dynafs ring stage weights`")
    elif found.capacity.unknown:
        facts["Room"] = ["unknown until all nodes answer"]
    facts["Slow"] = found.slow_nodes
    facts["Space"] = found.space
    facts["Rules"] = found.waiting_rules
    facts["Release"] = releases_in_words(found.releases)
    facts["Upgrade"] = [found.upgrade] if found.upgrade else []
    if found.census is not None and found.census.is_whole:
        facts["Census"] = [f"found all replicas at {local_time(found.census.finished_unix_ms)}"]
    return facts | {"Running": _background(found) or ["nothing"]}


def _background(found: ClusterStatus) -> list[str]:
    lines = ["a change of the ring: `dynafs ring transfers` shows how far"] if found.is_ring_changing else []
    if found.coding is not None and not found.coding.is_converted:
        lines.append(conversion_in_words(found.coding))
    if freeing := [one for one in found.background if one.frees_bytes]:
        size = human_size(sum(one.frees_bytes for one in freeing))
        where = sorted({one.node for one in freeing})
        lines.append(f"{size} of moved data is yet to be freed on {name_list(where)}")
    nodes_of: dict[str, list[str]] = {}
    progress_of: dict[str, dict[str, RunningTransfer]] = {}
    for one in found.background:
        if one.transfer is None:
            if not one.frees_bytes:
                nodes_of.setdefault(one.job, []).append(one.node)
        elif one.job != "conversion":
            progress_of.setdefault(one.job, {})[one.node] = one.transfer
    for job, by_node in progress_of.items():
        if len(by_node) <= NODES_OF_JOB_MAX:
            lines += [f"{job} on {node}: {progress_in_words(one)}" for node, one in by_node.items()]
        else:
            node, last = min(by_node.items(), key=lambda item: item[1].progress)
            lines.append(f"{job} on {len(by_node)} nodes; last is {node}: {progress_in_words(last)}")
    return lines + [f"{job} on {name_list(nodes)}" for job, nodes in nodes_of.items()]
