"""WHICH write is newer? Pure.

Problem: order the versions of one file that different coordinators wrote, although clocks disagree and nodes come and
go. No write is lost silently, and an old version never replaces a newer one.

Rule: a `Stamp` (hybrid time, actor) identifies each version. A record is a dotted version vector set (Preguiça et al.,
"Dotted Version Vectors", 2012): the current versions, and a context that covers every write seen so far. The stamp
serves both as the dot and as the last-writer-wins order. An actor never issues the same hybrid time twice (the clock's
ceiling is durable, see storage), so no separate counters are needed, and a version that replaces another always has the
greater stamp.

Alternatives: per-actor event counters (Riak) restart when a node loses its disk or crashes between issuing and storing;
plain wall-clock stamps (Swift, Cassandra) lose later writes to skewed clocks.

Tested on every small state, against a model of the writes that a replica has seen and replaced.
"""

from dynafs.core.causality.clock import HybridClock
from dynafs.core.causality.stamp import Stamp
from dynafs.core.causality.version_set import Context, VersionSet

__all__ = ["Context", "HybridClock", "Stamp", "VersionSet"]
