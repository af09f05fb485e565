"""Log events. A name is `noun.past_participle`; details are fields with units, never prose.

The levels mean the following.

error: data or an invariant is at risk.
warning: something is degraded, but the node handles it.
info: something has changed that operators want to see.
debug: the event may occur for every request.
"""

import logging
import sys
from functools import partial
from typing import Any

import structlog
from structlog.typing import EventDict, Processor

from dynafs.local.observe import metrics
from dynafs.local.observe.recent_log import RECENT_LOG
from dynafs.system import is_journal, priority_prefix

#: Library messages are cut to this many characters.
LIBRARY_MESSAGE_SIZE_MAX = 2000
#: {event: what happened}. A test checks that exactly the events in this table are logged.
CATALOGUE = {
    "machine.started": "the nodes of a machine listen; its addresses, and the command that prints its credentials",
    "machine.founded": "a machine has made a new cluster; what it `keeps` and survives, and how much it `holds`",
    "machine.waiting": "no node of the machine is in the ring; `next` has the commands that add them",
    "machine.growing": "a ring change has begun that adds new nodes of this machine",
    "machine.growth_delayed": "new nodes of this machine cannot enter the ring yet; it is retried",
    "machine.disks_waiting": "new disks would spread the only replica of an imported store; `next` has the choices",
    "machine.disk_unusable": "a directory is missing, empty or failing; its nodes start once it is back",
    "machine.node_exited": "the process of a node has ended; it is started again after `retry_s`",
    "machine.stopped": "the supervisor has stopped its nodes",
    "import.prepared": "a pass has ended while MinIO used its volume, so another one must follow",
    "import.progress": "how far the import of MinIO's volume has got",
    "import.changed": "`what` a pass has deleted, dropped for room, or copied again",
    "import.delayed": "a write of the import has failed, and is retried",
    "import.afresh": "the unused store cannot follow MinIO in place, so it is set aside and imported again",
    "import.completed": "MinIO's volume is imported; the number of `skipped` items, and the path of the `report`",
    "import.stopped": "the import cannot go on, or MinIO has changed the volume since; the process exits",
    "import.waiting": "a start waits, for example until MinIO has stopped; the `reason`",
    "node.shut_out": "a member with a newer ring refuses this node's key, so the node stops serving",
    "node.started": "the node is listening",
    "node.login": "the node's addresses, and the command that prints its credentials",
    "node.key_replaced": "the first access key of an earlier start was revoked, because the variables name another",
    "node.folder_ignored": "an empty folder in the data directory was probably meant as a bucket",
    "node.not_provisioned": "the first access key or a first bucket was not created as asked",
    "node.login_changed": "the node admits clients that it was probably meant to refuse",
    "node.weak_secret": "the first access key has a short secret",
    "node.descriptor_limit_low": "the node accepts fewer connections, to fit its hard limit of file descriptors",
    "node.memory_limit_low": "the nodes may need more memory than their container or service is allowed",
    "node.option_ignored": "`--copies` is below what the existing cluster keeps",
    "node.variable_ignored": "an environment variable looks like a misspelled setting, or is one of MinIO",
    "node.stopped": "the node has closed its data directory",
    "node.disk_lost": "this node had another data directory before; it rejects reads until it has resynced its disk",
    "node.rolled_back": "this node's disk has gone back in time; it rejects reads until it has resynced it",
    "node.waits_changed": "safety waits follow a peer's longer timeout, or outlast a short collection grace",
    "node.disk_copied": "the data directory is a copy; the node rejects reads until all peers have checked it",
    "node.swept": "a rolled-back node has removed the objects that were deleted in the meantime",
    "node.data_kept": "an old machine or disk has kept its objects; `export` saves them, `discard` frees the space",
    "node.data_not_kept": "an old machine or disk cannot set its objects aside, and removes none until it can",
    "node.refilled": "a node with an empty or rolled-back disk has pulled the records of its peers",
    "node.refill_delayed": "pulling records from a peer failed and will be retried (debug)",
    "node.founding": "the disk is empty; the node listens `wait_s` for former peers before it bootstraps a cluster",
    "node.seeking": "the node has no members in its settings and asks its seeds for the cluster to join",
    "node.awaiting_members": "the node has an empty disk, and waits for the members that `reason` names",
    "node.waiting": "the node has found its cluster but is not in the ring; `next` has the commands that add it",
    "node.draining": "the node is being taken out of service; it still serves requests",
    "node.hints_kept": "the node stops with undelivered hints on its disk; it will deliver them after the next start",
    "node.resumed": "the node is back in service",
    "node.put_out": "members have been put out: settings and garbage collection no longer wait for them",
    "node.returned": "the node was out, has reviewed its records, and is in again",
    "node.restarting": "the node restarts at an operator's request, or to take its place back from a copy",
    "gossip.address_found": "the node replaced the address that it had guessed for gossip by the one that a peer sees",
    "gossip.doubted": "a peer does not reply to gossip; reads try it last",
    "gossip.moved": "the node's previous gossip port is in use; it chose another one",
    "gossip.name_refused": "a gossip member has an invalid node name and is ignored",
    "gossip.name_taken": "two nodes gossip under the same name; the later one is ignored",
    "gossip.troubled": "the gossip library logged a warning",
    "gossip.unanswered": "a peer could not be reached for gossip; the node will retry (debug)",
    "join.token_issued": "an operator created a join token; its id is not secret",
    "join.token_redeemed": "a new node received the cluster's secrets in exchange for a join token",
    "seed.unanswered": "no seed has replied yet; the node will retry",
    "prompt.unavailable": "the data directory cannot hold a socket; the node runs, but `dynafs attach` does not work",
    "prompt.opened": "an operator attached to the node",
    "node.failed": "the node cannot start or continue",
    "http.answered": "a client request was answered (debug)",
    "http.failed": "a client request failed with an internal error",
    "http.userinfo_failed": "a provider's UserInfo endpoint failed; the login has only the claims of its ID token",
    "http.refused": "a client sent bytes that are not HTTP or break a limit; at most one line a second per address",
    "http.share_failed": "the node cannot listen on a shared port; it keeps trying",
    "audit.failed": "the audit log cannot be written; its lines wait in memory, up to a limit",
    "certificate.loaded": "the TLS certificate for clients was loaded, or replaced after its files changed",
    "certificate.refused": "changed files of the TLS certificate cannot be used; the node continues with the old one",
    "certificate.renewal_failed": "a new certificate from the cluster's authority cannot be stored; it will be retried",
    "certificate.expired": "the TLS certificate for clients has expired",
    "certificate.authority_extended": "the node lifted the time limits of the cluster's authority; see `next`",
    "certificate.authority_invalid": "the cluster's authority has expired or is not valid yet, so clients refuse it",
    "certificate.domain_too_short": "clients refuse the certificate for buckets under a one-label name in s3.domains",
    "connections.limited": "the limit of client connections is reached; idle ones are closed, then new ones refused",
    "library.warned": "Python or a library issued a warning",
    "library.failed": "a library logged an error",
    "outcome.not_kept": "the result of a write with an Idempotency-Key was not stored; the object shows it instead",
    "download.aborted": "a download was aborted: a chunk was unavailable, or the client read too slowly",
    "bucket.made": "a bucket was created",
    "bucket.deleted": "an empty bucket was deleted",
    "bucket.private_files_public": "a client made a bucket public that ignores the ACLs of its objects",
    "bucket.quorums_changed": "a bucket's R or W was changed",
    "bucket.versioning_changed": "a bucket's versioning mode or Object Lock configuration was changed",
    "bucket.switch_rolled_back": "a change of a bucket's versioning failed or took too long, and was rolled back",
    "bucket.left_closed": "a bucket was not deleted and could not be opened again; it takes objects again after 30 s",
    "status.sent": "a webhook has accepted a change of the health status",
    "status.not_sent": "a webhook has not accepted a new health status, which is retried; logged once per reason",
    "target.kept": "a webhook stays although its variables are gone or turn it off",
    "target.failing": "a webhook has not accepted a bucket event, which is retried; logged once a minute",
    "target.events_dropped": "the disk has no room for the backlog of a webhook, whose oldest events are lost",
    "lifecycle.applied": "rules of a bucket have deleted objects, versions, or uploads that were not complete",
    "peer.connected": "an authenticated connection to a peer is open",
    "peer.disconnected": "the last connection to a peer ended",
    "peer.unreachable": "two attempts to connect to a peer at an address have failed; logged once until it connects",
    "peer.refused": "incoming connections were rejected: wrong secret, cluster, ring or format, or too many (paced)",
    "peer.key_refused": "a node with the secret does not have the key that the ring has for its name",
    "peer.misbehaved": "a peer violated the protocol; its request or its connection was rejected (paced by peer)",
    "peer.request_failed": "a peer's request failed with an internal error",
    "peer.reply_dropped": "a reply to a peer was too large to send; the peer received an error instead",
    "peer.connection_failed": "a connection to a peer was closed after an internal error",
    "record.repaired": "a read updated stale replica nodes",
    "record.refused": "a peer returned a record with an invalid name or version; it was not stored",
    "record.withdrawn": "a returning node has dropped a write that was never acknowledged, and can no longer stand",
    "record.freed": "a record that a conditional write kept from a node got a new stamp, so that it can be copied",
    "record.still_promised": "freeing a record for a replica node failed; its next copy tries again (debug)",
    "record.repair_failed": "a stale replica node could not be updated",
    "record.corrupt": "a stored record or another row of the index is damaged; `what` names it",
    "chunk.quarantined": "a stored chunk does not match its hash and is no longer served",
    "chunk.restored": "a quarantined chunk was intact when it was read again; it is served again",
    "chunk.repaired": "a replica node without an intact replica of a chunk received one",
    "chunk.repair_failed": "sending an intact replica of a chunk to a replica node failed",
    "chunk.collected": "an unused chunk was removed (debug)",
    "reference.release_failed": "releasing the chunks of an old upload failed; their references expire instead (debug)",
    "tree.corrected": "a record differed from its entry in the Merkle tree, which was corrected",
    "ring.learned": "the node received a new state of the ring",
    "upgrade.finished": "all members run this release, and none can go back to the previous one",
    "ring.merged": "a peer's ring state did not descend from this node's, nor the reverse; the two were merged",
    "ring.split": "a peer's ring state cannot be merged with this node's; nothing is served until `dynafs ring choose`",
    "ring.chosen": "an operator has ended a split of the ring with the placement of one `side`",
    "ring.join_given_up": "a ring change has been cancelled, because the joining `nodes` stayed down",
    "ring.healing": "a ring change has begun that rebuilds the data of the `vacated` members, or moves data back",
    "ring.remembered": "a node that lost its disk has recovered the state of the ring",
    "secret.replaced": "all members have the new cluster secret; the former one can be removed from the settings",
    "segment.removed": "live data was copied out of a mostly unused or compressible segment, which was removed",
    "reclaim.confirmed": "all members have confirmed their transfers, so deleted data is freed without the grace",
    "directory.tightened": "other users of the machine could read the data directory; its permissions were tightened",
    "directory.foreign": "the data directory belongs to another user, who could not start the node afterwards",
    "directory.exposed": "other users can read the data directory, and the node may not change its permissions",
    "job.failed": "a background job failed with an internal error; it is retried after a growing pause",
    "task.failed": "an internal error ended a task or one round of it; permanent tasks are restarted",
    "loop.troubled": "the event loop reported a problem",
    "syscall.failed": "the node does without a system call, and may be slower; allow it in the sandbox. Logged once",
    "disk.filled": "disk usage reached a mark; see storage.soft_mark, hard_mark and reserve_mark",
    "disk.freed": "disk usage is below a mark again",
    "clock.confirmed": "an operator has confirmed the date of a clock that went back",
    "clock.jumped": "the wall clock has jumped ahead; for a day at most, things expire by the earlier time",
    "clock.rewound": "the wall clock has been set back, and the stamps of new writes follow it",
    "clock.went_back": "the wall clock shows a time before the node's last run; retentions count from that run",
    "checkpoint.taken": "a verified copy of the index was written",
    "checkpoint.failed": "the index could not be copied; the previous checkpoint stays",
    "store.opened": "the data directory is open",
    "store.recounting": "the start waits while the objects of buckets with outdated counts are counted again",
    "store.recovered": "segment entries that the index lacked were added to it",
    "store.segments_lost": "segments are missing or shorter than the index says; their chunks are quarantined",
    "store.set_aside": "old data or a damaged log was preserved in a folder; export its objects before you delete it",
    "store.index_returned": "an index that was set aside is in use again, because its disk or its files are back",
    "store.detached": "the data directory is gone or has lost writes; the node confirms nothing until it is restarted",
    "store.mended": "the index was reopened after a failed write; writes continue",
    "store.close_failed": "the index could not be flushed when it was closed; its log has the data (debug)",
    "store.flush_failed": "the index could not start a flush; its next write reports the reason (debug)",
    "store.failed": "the operating system reported a write error",
    "commit.failed": "an internal error failed all writes of one batch",
    "commit.stopped": "an internal error ended a commit thread; the node rejects such writes until it restarts",
}


def configure_logs(level: str, style: str, **bound: Any) -> None:
    """Configure structlog for this process.

    style: "console", "json", or "auto", which means "console" on a terminal and "json" elsewhere.
    bound: the fields to add to every line.
    """
    is_console = style == "console" or (style == "auto" and sys.stderr.isatty())
    renderer: Any = structlog.dev.ConsoleRenderer() if is_console else structlog.processors.JSONRenderer()
    structlog.configure(
        processors=[
            structlog.contextvars.merge_contextvars,
            structlog.processors.add_log_level,
            structlog.processors.TimeStamper(fmt="iso", utc=True),
            _count_internal_error,
            structlog.processors.format_exc_info,
            RECENT_LOG.keep,
            partial(_render_for_journal, renderer) if is_journal() else renderer,
        ],
        wrapper_class=structlog.make_filtering_bound_logger(logging.getLevelNamesMapping()[level.upper()]),
        logger_factory=structlog.WriteLoggerFactory(file=sys.stderr),
        cache_logger_on_first_use=True,
    )
    structlog.contextvars.bind_contextvars(**bound)
    logging.captureWarnings(capture=True)
    logging.getLogger().handlers = [_LibraryLog(logging.WARNING)]


def _render_for_journal(render: Processor, logger: object, method: str, event: EventDict) -> str:
    prefix = priority_prefix(event["level"])
    lines = str(render(logger, method, event)).split("\n")
    return "\n".join(prefix + line for line in lines)


def _count_internal_error(_logger: object, _method: str, event: EventDict) -> EventDict:
    # Only unexpected errors are logged with a traceback.
    if event["level"] == "error" and event.get("exc_info"):
        metrics.internal_errors.inc()
    return event


class _LibraryLog(logging.Handler):
    """Converts library logs and Python warnings to events, so that the log has one format."""

    def emit(self, record: logging.LogRecord) -> None:
        message = record.getMessage()[:LIBRARY_MESSAGE_SIZE_MAX]
        fields = {"logger": record.name, "message": message, "exc_info": record.exc_info}
        if record.levelno >= logging.ERROR:
            get_logger().error("library.failed", **fields)
        else:
            get_logger().warning("library.warned", **fields)


def get_logger() -> Any:
    """Return the logger. It is configured on first use, so modules can create it at import."""
    return structlog.get_logger()
