"""What `dynafs status` knows of each log event of level warning or error.

Problem: nobody reads the log of a cluster that says it is healthy.

Rule: every such event is in one of the two tables. If it can mean that an object is lost or has too few replicas, the
status must say so for as long as that holds; `observe.failures` is the shortest way there. An event of level error is
presumed to mean that. `tests/admin/status/test_event_risks.py` checks the tables against the source.
"""

#: {event: words with which the status reports it, or the state that it leaves}
IN_STATUS = {
    "audit.failed": "its audit log",
    "certificate.refused": "load its new certificate",
    "certificate.renewal_failed": "renew its certificate",
    "checkpoint.failed": "take a checkpoint of its index",
    "chunk.quarantined": "has damaged chunks",
    "chunk.repair_failed": "has failed to store writes",
    "clock.jumped": "has jumped ahead",
    "clock.rewound": "a wrong clock has dated",
    "clock.went_back": "went back by",
    "commit.failed": "has failed to store writes",
    "commit.stopped": "has failed to store writes",
    "disk.filled": "will soon be full",
    "download.aborted": "requests fail",
    "http.failed": "fails to",
    "job.failed": "fails on",
    "machine.disk_unusable": "mount the disk of",
    "machine.disks_waiting": "the loss of any disk would lose objects",
    "machine.growth_delayed": "bring the new disks of its machine into the ring",
    "machine.node_exited": "does not run",
    "node.data_kept": "review the old data that",
    "node.data_not_kept": "set its old data aside",
    "node.disk_lost": "lost its disk",
    "node.failed": "cannot be reached",
    "node.hints_kept": "cannot be reached",
    "node.put_out": "it is out",
    "node.rolled_back": "went back in time",
    "node.shut_out": "this node is shut out",
    "peer.connection_failed": "may lack recent writes",
    "peer.disconnected": "cannot be reached",
    "peer.key_refused": "is shut out because of its key",
    "peer.refused": "cannot be reached",
    "peer.request_failed": "serve its replicas",
    "peer.unreachable": "cannot be reached",
    "record.corrupt": "is damaged",
    "record.refused": "copy some records of its peers",
    "record.repair_failed": "has failed to store writes",
    "record.withdrawn": "review the old data that",
    "ring.split": "the ring has split",
    "store.detached": "confirms no writes",
    "store.failed": "has failed to store writes",
    "store.segments_lost": "is incomplete",
    "store.set_aside": "review the old data that",
    "target.events_dropped": "keep the events for the target",
    "task.failed": "run its task",
}

_PROBED = "clients are refused, which `status --probe` finds"
_GOSSIP = "gossip only helps to find and rank peers; replicas travel over connections"
_UNSERVED = "the client is not served, and knows it"

#: {event: why no stored object is at risk}
NO_RISK = {
    "bucket.left_closed": "writes are refused for 30 s",
    "bucket.private_files_public": "a client has asked for it",
    "certificate.authority_extended": "it has been repaired",
    "certificate.authority_invalid": _PROBED,
    "certificate.domain_too_short": _UNSERVED,
    "certificate.expired": _PROBED,
    "connections.limited": _UNSERVED,
    "directory.exposed": "it concerns who can read the files",
    "directory.foreign": "it concerns who can start the node",
    "disk.freed": "it ends a problem",
    "gossip.name_refused": _GOSSIP,
    "gossip.name_taken": _GOSSIP,
    "gossip.troubled": _GOSSIP,
    "http.refused": _UNSERVED,
    "http.share_failed": "the node serves on its own port",
    "http.userinfo_failed": "it concerns one login",
    "library.failed": "a request or job that fails with it is counted",
    "library.warned": "nothing has failed",
    "loop.troubled": "an exception would be `task.failed`",
    "node.descriptor_limit_low": "the store keeps the descriptors that it needs",
    "node.memory_limit_low": "a node that is killed loses no acknowledged write",
    "import.stopped": "MinIO's files are unchanged, and the process exits with the reason",
    "node.folder_ignored": "it concerns a bucket that is yet to be made",
    "node.not_provisioned": "it concerns a key or bucket that is yet to be made",
    "node.option_ignored": "the cluster keeps more replicas than the option asks for",
    "node.login_changed": "it concerns who can log in, not what is stored",
    "node.weak_secret": "it concerns who can log in, not what is stored",
    "node.variable_ignored": "the status goes by the settings in effect",
    "outcome.not_kept": "the write itself is stored",
    "peer.misbehaved": "the peer's request fails, and is not acknowledged",
    "peer.reply_dropped": "the peer gets an error, and counts no reply",
    "prompt.unavailable": "it concerns `dynafs attach`",
    "ring.chosen": "it ends a problem",
    "ring.merged": "it has been repaired",
    "seed.unanswered": "a seed only helps to find the members, whose absence is reported",
    "status.not_sent": "the message is retried; see `dynafs target list`",
    "syscall.failed": "no write or sync depends on these calls",
    "target.failing": "the events are stored and retried; see `dynafs target list`",
    "tree.corrected": "it has been repaired",
}
