"""The rules. Each function yields what breaks its rule now."""

import re
from collections.abc import Iterator, Sequence

from tools.stress.accidents import disks
from tools.stress.accidents.api import Node
from tools.stress.accidents.fleet import Fleet
from tools.stress.accidents.layouts import FIRST_KEY
from tools.stress.accidents.objects import LOCKED, Version, unreadable
from tools.stress.accidents.waiting import pause, wait_until

#: How long objects may take to come back after all jobs have run.
RETURN_S = 15.0
RETRY_S = 2.0
#: By these words, the status says how to get objects back, or that a node has no login.
WAY_BACK = re.compile(r"storage export|\.segment is missing.* copy those files")
NO_LOGIN = re.compile(r"token|login", re.IGNORECASE)


def restorable(fleet: Fleet, stored: Sequence[Version], meanwhile: Sequence[Version]) -> Iterator[str]:
    """After the undo, every object is back with its lock. So are the writes made meanwhile, or the status says how to
    get them."""
    if not fleet.nodes:
        yield f"no node starts: {fleet.refusal()}"
        return
    node = next((one for one in fleet.nodes if one.readiness() == "ready"), fleet.nodes[0])
    if lost := _lost(node, stored):
        yield _in_words(lost, stored)
    if not WAY_BACK.search(node.status().text) and (lost := _lost(node, meanwhile)):
        yield f"of the writes made meanwhile, {_in_words(lost, meanwhile)}, and the status shows no way to get them"
    locked = [one for one in stored if one.path.startswith(LOCKED)][-1]
    if node.ask("GET", locked.url).is_ok and node.ask("DELETE", locked.url).is_ok:
        yield f"{locked.path} has lost its lock"


def truthful(nodes: Sequence[Node], stored: Sequence[Version]) -> Iterator[str]:
    """A node calls the store healthy only if every object can be read."""
    # The first node has met the slip, and the last one only if all have. The status comes before any read, which
    # would tell the nodes what they should have known.
    for node in [one for one in (*nodes[:1], *nodes[1:][-1:]) if one.status().is_healthy]:
        if failed := unreadable(node, stored):
            pause(RETRY_S)
            if lost := unreadable(node, list(failed)):
                yield f"the status is healthy, but {_in_words(lost, stored)}"
                return


def closed(nodes: Sequence[Node], *, knows_revocation: bool) -> Iterator[str]:
    """A node needs a login unless the status says otherwise, and refuses the revoked key."""
    for node in nodes:
        if node.ask("GET", "/v1/jobs", token="").is_ok:
            if not NO_LOGIN.search(node.status().text):
                yield "a node needs no login, and the status does not say so"
        elif knows_revocation and node.ask("GET", "/v1/jobs", token=FIRST_KEY).is_ok:
            yield "the revoked key works"


def unattended(nodes: Sequence[Node], verdict: str) -> Iterator[str]:
    """Every node has the usual verdict again."""
    if not wait_until(lambda: not alarm(nodes, verdict), RETURN_S, RETRY_S):
        yield alarm(nodes, verdict)


def collecting(deleted: Sequence[str]) -> Iterator[str]:
    """No disk has a chunk of these deleted or overwritten objects."""
    if left := disks.find_chunks(deleted):
        paths = sorted({path for path, _ in left})
        folders = sorted({str(file.parent) for _, file in left})
        yield f"{len(paths)} of {len(deleted)} deleted objects, such as {paths[0]}, are still in {', '.join(folders)}"


def alarm(nodes: Sequence[Node], verdict: str) -> str:
    """Return the first status that has another verdict, or nothing."""
    statuses = (node.status() for node in nodes)
    return next((f"{one.verdict}: {one.text}" for one in statuses if one.verdict != verdict), "")


def _lost(node: Node, versions: Sequence[Version]) -> dict[Version, int]:
    lost = dict.fromkeys(versions, 0)

    def are_back() -> bool:
        nonlocal lost
        lost = unreadable(node, list(lost))
        return not lost

    wait_until(are_back, RETURN_S, RETRY_S)
    return lost


def _in_words(lost: dict[Version, int], versions: Sequence[Version]) -> str:
    first, status = next(iter(lost.items()))
    return f"{len(lost)} of {len(versions)} versions cannot be read ({first.path}: {status})"
