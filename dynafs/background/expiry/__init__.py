"""Which files end without a client's delete?

Problem: buckets have rules that delete old files, and clients leave uploads behind that they never complete. Nodes may
lack the newest version of a file, and their clocks are apart.

Rule: each node looks through its own records, a page at a time, and deletes exactly the version that it has judged:
files by the rules of their bucket (`lifecycle`), unfinished uploads and results of old requests by their age
(`leftovers`). Both delete in bulk (`coordinator.bulk`), at a pace that keeps up with writers (`pace`, `backlog`).

A slip must leave time to undo it: a rule that deletes more than before waits a day (`waits`), users see what is due
(`due_count`), and nothing is deleted during an operator's pause or just after a start (`pauses`).

Tested in the simulator, with clocks that are apart, and through HTTP.

Before each wave of deletes, the job reads the rules at a quorum and judges each object again (`bucket_pass`).
It saves its position only when no delete waits. Due versions never wait for the next page, because their count of newer
versions can change. Pages without anything due are routine work; the others and the waves are not
(`background/expiry/pace.py`).

A pass sees only the clauses whose wait is over (`files/dated_rules.py`), and asks a majority of the members for a pause
that it may have missed (`background/expiry/pauses.py`). The scenarios in `sim/scenarios/slips.py` test both.
"""
