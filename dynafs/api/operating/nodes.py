"""Nodes: whether they are alive and ready, which are up, and what operators order."""

from dynafs.api.result import Result
from dynafs.api.scalars import BytesPerS, Copies


class Health(Result, frozen=True):
    """status: "alive"."""

    status: str


class Readiness(Result, frozen=True):
    """Whether a node serves. status: "ready", "no quorum", "refilling", "draining" or "shut out". instance: changes
    when the node restarts; no other node has it."""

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


class Throttle(Result, frozen=True):
    """The limit that nodes fetch data with while the ring changes. failed: {node: why it did not take the limit}."""

    bytes_per_s_max: BytesPerS
    failed: dict[str, str]
