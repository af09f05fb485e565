"""Segment files that go missing, get shorter, or return, as with an incomplete copy of a data directory.

Problem: a node cannot know whether such a file is permanently gone, or still on the old disk.

Rule: its chunks go into quarantine like any other damaged replica, so repair replaces them, the status reports them,
and compaction leaves the file alone. The quarantine keeps their places, which name the file. Its number is never used
again, and what it holds when it returns is indexed. Its dead space counts as deleted (`recovery`).

Alternatives: refusing to start would keep a cluster from repairing the node, and a single node from serving the rest.
"""
