"""Recovering the ring after too many members are permanently gone, or after it has split."""

import msgspec

from dynafs.api.result import Result, ResultWithKeys
from dynafs.api.scalars import Address, Count, NodeName


class RecoveryNodes(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """nodes: {new node: its address for peers, empty for the one it announces}."""

    nodes: dict[NodeName, Address] = {}


class RecoveryCommit(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """hash: of the plan for the same nodes."""

    hash: str
    nodes: dict[NodeName, Address] = {}


class RecoveryPlan(ResultWithKeys, frozen=True):
    """What a recovery would do and may lose.

    lost: members that are expelled. keys: {new node: fingerprint of its key}. partitions_lost: have no complete replica
    node left. partitions_at_risk: have one, but too few to be sure of the latest writes. is_under_way: a recovery with
    these nodes has already started, so committing changes nothing. partitions_undecodable: have too few fragments left,
    so their erasure-coded chunks are lost. ends_code: always false, since a recovery keeps the erasure code.
    buckets_at_risk: those that may lose confirmed writes; empty if the survivors are too few to list the buckets."""

    seen_by: str
    hash: str
    survivors: list[str]
    lost: list[str]
    keys: dict[str, str]  # type: ignore[assignment]
    partitions: Count
    partitions_lost: Count
    partitions_at_risk: Count
    is_under_way: bool
    partitions_undecodable: Count = 0
    ends_code: bool = False
    buckets_at_risk: list[str] = []


class RingChoice(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """node: of the side of a split ring to go on with."""

    node: NodeName


class ChosenRing(Result, frozen=True):
    """The ring that has ended a split."""

    seen_by: str
    version: Count
    members: list[str]
