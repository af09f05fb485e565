"""What operators send to change the ring."""

import msgspec

from dynafs.api.scalars import Address, CodeChoice, Copies, NodeName, Weight, Zone


class _Change(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True, tag_field="kind"):
    """node: which one changes."""

    node: NodeName


class Join(_Change, frozen=True, tag="join"):
    """A node, or each waiting node of a machine, gets a share of the data. zone: null: what the node itself reports.
    address: empty: likewise. weight: null: by the size of its disk."""

    weight: Weight | None = None
    zone: Zone | None = None
    address: Address = ""


class Leave(_Change, frozen=True, tag="leave"):
    """The others take over what a node owns. is_machine: `node` names a machine, all of whose nodes leave."""

    is_machine: bool = False


class Replace(_Change, frozen=True, tag="replace"):
    """Node `by` takes over what `node` owns. zone: null: that of `node`. weight: null: likewise, or by size if their
    disks differ."""

    by: NodeName
    weight: Weight | None = None
    zone: Zone | None = None
    address: Address = ""


class SetWeight(_Change, frozen=True, tag="weight"):
    """A node gets a smaller or larger share."""

    weight: Weight


class SetWeights(msgspec.Struct, frozen=True, forbid_unknown_fields=True, tag_field="kind", tag="weights"):
    """All nodes get weights by the sizes of their disks."""


class SetZone(_Change, frozen=True, tag="zone"):
    """A node, with the others of its machine, is in another failure domain."""

    zone: Zone


class SetCopies(msgspec.Struct, frozen=True, forbid_unknown_fields=True, tag_field="kind", tag="copies"):
    """All data gets more replicas. Stage the joins first: each replica needs a node. The number cannot be lowered."""

    copies: Copies


class SetCode(msgspec.Struct, frozen=True, forbid_unknown_fields=True, tag_field="kind", tag="code"):
    """Large chunks are erasure-coded, or become whole replicas again. code: "4+2" or "off"."""

    code: CodeChoice


RingChange = Join | Leave | Replace | SetWeight | SetWeights | SetZone | SetCopies | SetCode


class RingCommit(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """Which plan to carry out, by its hash. force: even with shortages, and let the disks fill up to the hard mark;
    with nothing staged, this applies to the change that is moving."""

    hash: str
    force: bool = False


class ExpelledNode(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Which node to expel."""

    node: str


class TrustedNode(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Which key of a node to accept."""

    node: NodeName
    fingerprint: str
