"""What needs which wire version, and which flag of the ring keeps older nodes out once it is in use.

A feature that is a single request is not listed: its message names the version (`Message.since`). `Cluster.supports`
takes either. `catalog.upgrade_gate` sets the flags.

To add a flag, follow `has_wire_10`:

1. In `wire/handshake.py`, raise `WIRE_VERSION`.
2. In `ring/transition.py`, add the field, and a method that sets it and the earlier flags.
3. In `ring/descent.py`, extend `LASTING_FLAGS`, but never `_FLAGS_IN_EVERY_MARK`: stored marks must not change.
4. Here, add a `RingFlag` and a `GatedFeature`. Call `UpgradeGate.require` before the feature's first write.
5. In `wire/ring.py`, append the field to `_PackedState`, and encode and decode it. Extend `_LATER_FORMATS`,
   `_format_of` and `wire_version_min`.
6. In `storage/directory.py`, add a format, and raise `DIRECTORY_FORMAT`.
7. In `membership/ring_register.py`, raise the directory's format in `store_ring_state`.
8. List the flag in `sim/majorities/reunion.py`, `tests/core/wire/test_ring.py`, `tests/core/ring/test_forks.py` and the
   docstring of `ring/merge.py`.

Setting `has_wire_10` again is a signal. `catalog/bucket_quorums.py` announces changed quorums that way, and
`catalog/bucket_writes.py` then drops all cached buckets. So `with_wire_10` must produce a new ring version even when
the flag is already set.
"""

from collections.abc import Callable
from dataclasses import dataclass
from operator import attrgetter

from dynafs.core.ring.transition import RingState


@dataclass(frozen=True)
class RingFlag:
    """A flag of the ring state that needs wire version `since`.

    doing: how an error message names the operation that was refused.
    """

    since: int
    is_set: Callable[[RingState], bool]
    set: Callable[[RingState], RingState]
    doing: str = "the first use of {feature}"


@dataclass(frozen=True)
class Feature:
    """A feature that nodes before wire version `since` lack.

    name: what error messages call the feature.
    """

    name: str
    since: int


@dataclass(frozen=True)
class GatedFeature:
    """A feature whose first use sets a flag, because older nodes would ignore or damage it.

    name: what error messages call the feature.
    """

    name: str
    flag: RingFlag

    @property
    def since(self) -> int:
        """The first wire version that has it."""
        return self.flag.since


HAS_POLICIES = RingFlag(5, attrgetter("has_policies"), RingState.with_policies, "storing the cluster's first policy")
HAS_WIRE_6 = RingFlag(6, attrgetter("has_wire_6"), RingState.with_wire_6)
HAS_WIRE_7 = RingFlag(7, attrgetter("has_wire_7"), RingState.with_wire_7)
HAS_WIRE_8 = RingFlag(8, attrgetter("has_wire_8"), RingState.with_wire_8)
HAS_WIRE_10 = RingFlag(10, attrgetter("has_wire_10"), RingState.with_wire_10)
HAS_WIRE_12 = RingFlag(12, attrgetter("has_wire_12"), RingState.with_wire_12)
HAS_WIRE_13 = RingFlag(13, attrgetter("has_wire_13"), RingState.with_wire_13)

POLICIES = GatedFeature("a policy", HAS_POLICIES)
#: See `Policy.new_feature`.
POLICY_EXTENSIONS = GatedFeature("a newer action or condition in a policy", HAS_WIRE_6)
EVENT_TARGETS = GatedFeature("a target of events", HAS_WIRE_6)
FILE_ACLS = GatedFeature("an ACL on an object", HAS_WIRE_6)
LIFECYCLE_FILTERS = GatedFeature("a lifecycle filter by tag or size", HAS_WIRE_6)
SINGLE_SIGN_ON = GatedFeature("single sign-on", HAS_WIRE_6)
ENCRYPTION = GatedFeature("encryption", HAS_WIRE_7)
EVENT_WILDCARDS = GatedFeature("a * in a filter", HAS_WIRE_7)
ROLE_PATTERNS = GatedFeature("a pattern in a role", HAS_WIRE_7)
STATUS_TARGETS = GatedFeature("a target of the status", HAS_WIRE_7)
STRICT_AUDIENCE = GatedFeature("the strict audience check", HAS_WIRE_7)
WEBSITES = GatedFeature("a website", HAS_WIRE_7)
WEBSITE_REDIRECTS = GatedFeature("a website redirect", HAS_WIRE_7)
BLOCKED_SSE_C = GatedFeature("blocking SSE-C", HAS_WIRE_8)
GIVING_UP_KEYS = GatedFeature("giving up a master key", HAS_WIRE_8)
STORE_KEY_SETS = GatedFeature("store keys of a replaced ring", HAS_WIRE_8)
CHANGED_QUORUMS = GatedFeature("a change of quorums", HAS_WIRE_10)
IMPORTED_VERSIONS = GatedFeature("an imported version", HAS_WIRE_12)
MINIO_RULES = GatedFeature("a bucket with MinIO's rules for policies", HAS_WIRE_13)

# The ring change or switch that turns one of these on also makes the ring state keep older nodes out.
RAISED_COPIES = Feature("a raised number of replicas", 5)
VERSIONING = Feature("versioning", 5)
ERASURE_CODING = Feature("erasure coding", 6)
CODING_IN_FEW_ZONES = Feature("erasure coding in few zones", 7)
SELF_HEALING = Feature("self-healing", 7)

# These wait for older nodes, or do without them, but bar no downgrade.
RING_RECOVERY = Feature("a recovery of the ring", 5)
SESSIONS = Feature("a session", 6)
LISTED_NATIVE_UPLOADS = Feature("an entry for a native upload in its bucket's list", 9)
COMMIT_ATTEMPTS = Feature("an attempt in the record of an upload", 10)
PURGE_BATCHES = Feature("the removal of many versions in one change", 10)
SHARED_DISKS = Feature("placement by disks", 6)
STAMPS_AHEAD = Feature("a stamp above that of a wrong clock", 8)
DURABLE_TREES = Feature("a comparison of durable records by their trees", 8)
PAGE_DIGESTS = Feature("the digest of a page of records", 8)
UPLOAD_QUOTAS = Feature("a quota that counts incomplete uploads", 9)
MAJORITY_READS = Feature("a read that relies on a majority", 10)
RECEIPTS = Feature("parts and receipts of frames", 7)
LARGE_RECORDS = Feature("a sealed record of more than 64 KiB", 9)
