"""Nodes: whether they are alive and ready, which are up, and what operators order."""

import msgspec

from dynafs.api.scalars import BytesPerS, Copies, Count


class Health(msgspec.Struct, frozen=True):
    """The answer to a liveness check, whose status is always "alive"."""

    status: str


class Readiness(msgspec.Struct, frozen=True):
    """Whether a node is ready to serve requests.

    status: "ready", "starting", "no quorum", "refilling", "no disk", "draining", "returning" or "shut out".
    instance: an identifier that no other node has, and that changes when the node restarts.
    """

    status: str
    instance: str


class ClusterView(msgspec.Struct, frozen=True):
    """The cluster as one node sees it.

    is_up: whether each node is up.
    is_refilled: whether the node `seen_by` has all of its data.
    """

    cluster: str
    seen_by: str
    n: Copies
    r: Copies
    w: Copies
    has_quorum: bool
    is_up: dict[str, bool]
    is_refilled: bool


class NodeAction(msgspec.Struct, frozen=True):
    """An order that a node carries out.

    action: "drain", "resume" or "restart".
    """

    node: str
    action: str


class MachineAction(msgspec.Struct, frozen=True):
    """An order for a whole machine.

    nodes: the nodes that carry it out, which are all of the machine's nodes that are up.
    """

    machine: str
    action: str
    nodes: list[str]


class RestartCheck(msgspec.Struct, frozen=True):
    """Whether a node would come back from a restart.

    version, wire_version: the release and wire version of the dynafs that is installed there.
    problems: sentences that say why the node cannot restart, or none if it can.
    is_checked: always true.
    why_needed: why the others cannot serve without the node or machine now, or empty if they can. A restart is then
        refused unless it is forced.
    """

    node: str
    version: str = ""
    wire_version: Count = 0
    problems: list[str] = []
    warnings: list[str] = []
    is_checked: bool = True
    why_needed: str = ""


class Throttle(msgspec.Struct, frozen=True):
    """The limit on the rate at which nodes fetch data during a ring change.

    failed: the nodes that did not accept the limit, each with the reason.
    reached: the nodes that accepted it.
    """

    bytes_per_s_max: BytesPerS
    failed: dict[str, str]
    reached: list[str] = []
