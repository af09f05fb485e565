"""Who learns that the verdict has changed?

Problem: the message matters most when the cluster has no quorum, and when the node that would send it is the one that
died. It must go out once, and a restart or a loose cable must not cause a stream of them.

Rule: every node keeps a copy of the targets that get the status, and of what each was told (`ledger`). Copies merge
without a quorum. The first member by name that answers takes the verdict and sends (`notifier`). A change counts only
once it has lasted, and figures in a problem's text make none (`damper`).

Alternatives: a replicated record and a lease need the quorum whose loss is to be reported. The queues of bucket events
do, too, and would deliver an outage of the receiver as a burst of outdated verdicts.

Tested with real nodes and a real receiver.
"""
