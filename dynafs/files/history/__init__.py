"""The versions of a file in a versioned bucket.

Problem: a file can have any number of versions, and conditions and locks need one place in which they are decided.

Rule: the file's record, its head, holds the current version. Each older version is a record of its own, a row (`rows`).
Every change to any version takes effect in one conditional write of the head (`rule`). If a row has to change too, the
head carries a note until it has, and readers apply that note themselves.

Alternatives: see docs/internals/versioning.md.

Tested by tests/versions, and by the simulator's checker of version histories.
"""
