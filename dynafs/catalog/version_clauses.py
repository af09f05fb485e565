"""Lifecycle clauses that older nodes lack, during a rolling upgrade."""

from dynafs.errors import NotSafe
from dynafs.files.lifecycle import Lifecycle
from dynafs.membership.cluster import Cluster
from dynafs.wire.messages.records import CommitChange


def check_rules_readable(cluster: Cluster, lifecycle: Lifecycle) -> None:
    """Raise NotSafe for clauses about versions if a member is known to be too old: it would ignore all the rules."""
    old = cluster.lacking(CommitChange, unknown="new")
    if old and any(rule.has_version_clause for rule in lifecycle.rules):
        raise NotSafe("a lifecycle rule for versions or delete markers", [f"upgrade {', '.join(old)} first"])
