"""How does a file in a versioned bucket change at a quorum?

Problem: a change touches two records, the head and a row, and a node can stop between them.

Rule: one decision of the head carries the whole change (`head_goal`). Between its promise and its accept, the owner
stores the rows that the next head relies on (`rows`). The changes of a busy file take turns at its first live owner
that does not drain (`writer`), so that they queue instead of competing.

Alternatives: see docs/internals/versioning.md.

Tested by tests/suites/versions, and by the simulator's checker of version histories.
"""
