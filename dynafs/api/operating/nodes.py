"""Nodes: whether they are alive and ready, which are up, and what operators order."""

from dynafs.api.result import Result
from dynafs.api.scalars import BytesPerS, Copies, Count


class Health(Result, frozen=True):
    """status: "alive"."""

    status: str


class Readiness(Result, frozen=True):
    """Whether a node serves. status: "ready", "starting", "no quorum", "refilling", "no disk", "draining",
    "returning" or "shut out".
    instance: changes when the node restarts; no other node has it."""

    status: str
    instance: str


class ClusterView(Result, frozen=True):
    """The cluster as one node sees it. is_up: {node: whether it is}. is_refilled: whether `seen_by` has all of
    its data."""

    cluster: str
    seen_by: str
    n: Copies
    r: Copies
    w: Copies
    has_quorum: bool
    is_up: dict[str, bool]
    is_refilled: bool


class NodeAction(Result, frozen=True):
    """An order that a node carries out. action: "drain", "resume" or "restart"."""

    node: str
    action: str


class MachineAction(Result, frozen=True):
    """An order for a whole machine. nodes: those that carry it out, which are all that are up."""

    machine: str
    action: str
    nodes: list[str]


class RestartCheck(Result, frozen=True):
    """Whether a node would come back from a restart.

    version, wire_version: of the dynafs that is installed there. problems: sentences, none if the node can restart.
    is_checked: false if the node runs a version without this check.
    why_needed: why the others cannot serve without the node now, empty if they can.
    """

    node: str
    version: str = ""
    wire_version: Count = 0
    problems: list[str] = []
    warnings: list[str] = []
    is_checked: bool = True
    why_needed: str = ""


class Throttle(Result, frozen=True):
    """The limit that nodes fetch data with while the ring changes. failed: {node: why it did not take the limit}.
    reached: the nodes that took it."""

    bytes_per_s_max: BytesPerS
    failed: dict[str, str]
    reached: list[str] = []
