"""Expiry: the jobs that delete files, old versions and unfinished uploads because of their age.

Problem: buckets have rules that delete old files, and clients leave uploads behind that they never complete. Nodes may
lack the newest version of a file, and their clocks are apart.

Rule: each node looks through its own records, a page at a time, and deletes exactly the version that it has judged:
files by the rules of their bucket (`lifecycle`), unfinished uploads and results of old requests by their age
(`leftovers`). Both delete in bulk (`coordinator.bulk`), at a pace that keeps up with writers (`pace`, `backlog`).

A mistake can be undone in time: a rule that deletes more than before waits a day (`waits`), users see what is due
(`due_count`), and nothing is deleted during an operator's pause or just after a start (`pauses`).

The lifecycle job deletes in groups. Before each group, it reads the rules at a quorum and judges each object again
(`bucket_pass`). It saves its position only when no delete is pending, so that a restart skips nothing (`bookmark`).

Tested through HTTP, and in the simulator with clocks that are apart. `sim/scenarios/slips.py` tests waits and pauses.
"""
