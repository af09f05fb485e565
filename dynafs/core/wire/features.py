"""Which feature needs which wire version, and which features keep older nodes out once they are in use.

A feature that is a single request is not listed: its message names the version (`Message.since`). `Cluster.supports`
takes either.

A feature that older nodes would ignore or damage is a `GatedFeature`. Call `UpgradeGate.require` before its first
write, which makes the ring state require its wire version. If it is the first such feature of that version, add a row
to `FORMATS` in `ring/wire_versions.py`. The encoding of ring states, their marks and merges, and the format of the data
directory all follow from that row. The version that a node itself speaks is `WIRE_VERSION` in `wire/handshake.py`.
"""

from dataclasses import dataclass

from dynafs.core.ring.transition import RingState


@dataclass(frozen=True)
class Feature:
    """A feature that nodes before wire version `since` lack.

    name: what error messages call the feature.
    """

    name: str
    since: int


@dataclass(frozen=True)
class GatedFeature(Feature):
    """A feature that the ring state must enable before its first use, because older nodes would ignore or damage it.

    doing: how an error message names the operation that was refused.
    """

    doing: str = "the first use of {feature}"

    def is_enabled(self, state: RingState) -> bool:
        """Return whether a state keeps out the nodes that lack this feature."""
        return state.required_wire >= self.since

    def enabled(self, state: RingState) -> RingState:
        """Return the next state, which keeps them out."""
        return state.requiring(self.since)


class _Policies(GatedFeature):
    """Policies have a flag of their own, which also tells nodes that a bucket may have one."""

    def is_enabled(self, state: RingState) -> bool:
        return state.has_policies

    def enabled(self, state: RingState) -> RingState:
        return state.with_policies()


POLICIES = _Policies("a policy", 5, "storing the cluster's first policy")
#: See `Policy.new_feature`.
POLICY_EXTENSIONS = GatedFeature("a newer action or condition in a policy", 6)
EVENT_TARGETS = GatedFeature("a target of events", 6)
FILE_ACLS = GatedFeature("an ACL on an object", 6)
LIFECYCLE_FILTERS = GatedFeature("a lifecycle filter by tag or size", 6)
SINGLE_SIGN_ON = GatedFeature("single sign-on", 6)
ENCRYPTION = GatedFeature("encryption", 7)
EVENT_WILDCARDS = GatedFeature("a * in a filter", 7)
ROLE_PATTERNS = GatedFeature("a pattern in a role", 7)
STATUS_TARGETS = GatedFeature("a target of the status", 7)
STRICT_AUDIENCE = GatedFeature("the strict audience check", 7)
WEBSITES = GatedFeature("a website", 7)
WEBSITE_REDIRECTS = GatedFeature("a website redirect", 7)
BLOCKED_SSE_C = GatedFeature("blocking SSE-C", 8)
GIVING_UP_KEYS = GatedFeature("giving up a master key", 8)
STORE_KEY_SETS = GatedFeature("store keys of a replaced ring", 8)
CHANGED_QUORUMS = GatedFeature("a change of quorums", 10)
IMPORTED_VERSIONS = GatedFeature("an imported version", 12)
MINIO_RULES = GatedFeature("a bucket with MinIO's rules for policies", 13)
TEAMS = GatedFeature("a group, a named policy, a service account or a disabled key", 13)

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


def announcing_changed_quorums(state: RingState) -> RingState:
    """Return the next state, which makes every node that learns it drop its cached buckets.

    The state has no field for this. The signal is a new version that enables `CHANGED_QUORUMS`, even if that was
    enabled before, and changes nothing else.
    """
    return CHANGED_QUORUMS.enabled(state)


def announces_changed_quorums(before: RingState, after: RingState) -> bool:
    """Return whether a state may announce changed quorums. Once they are enabled, a mere renewal looks the same."""
    return after == announcing_changed_quorums(before)
