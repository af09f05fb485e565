"""A randomised model of members that go out and return. `tools/dev sim absence --help` runs it.

One file in one bucket, N = 3, three to five members. A bucket has R = W = 2, or is weak: W = 1, strong or available.
Every request and job is a generator that yields before each message, and can stall or stop there. Messages are lost or
late, clocks are apart, a member is cut off and goes on by its old ring and cache, and one disk at a time is lost or
rolled back. The ring state and the bucket are linearizable registers, which nodes learn late. Chunks are one set.

After every step, each version on a member that is in has its chunks, and every read quorum shows a version that is as
new as all acknowledged ones, keeps locked ones, follows the settings and belongs to the bucket. Strong reads and writes
are linearizable. When faults end, every return and refill does.

Rule. Each planted bug (`plots`) leaves out one part.

1. A member goes out only if a majority and R owners stay; one that returns does not count as staying. Nobody takes
   writes or copies from a member that is out, and a member that is away answers no reads.
2. Settings and collection make all members that are not out learn the ring. The floor of versioning also exceeds the
   stamps that they have stored. No bucket is deleted while a member returns, and nothing is reaped while one is away.
3. Before collection, the switch or a deletion relies on an owner's absence, a read brings the record to W of the
   others. The absent owner may have replaced its copy of an acknowledged write by a failed one.
4. A weak bucket is not switched or deleted meanwhile. Only released references of an available one expire.
5. A refill waits for a co-owner that is away.
6. A return begins with the state `returning`. The member ends its commits, and drops its caches after that decision.
7. It reviews its record: it copies from the other owners, as far as its promise allows. What it then holds alone is
   withdrawn if its promise refused a copy, or by a veto. No veto is judged while the bucket is being changed.
   a. It is a file, and its bucket is gone or younger by more than the clock skew.
   b. It has no history, and the member was out when versioning began. The floor cannot tell that, with or without skew.
   c. It is a conditional write, and the member is no owner: a refill may have gone on without it.
   d. Its chunks cannot be claimed.
8. Before the record is removed, a read brings the others' version to W of them, unless one refills. It is removed only
   if it is unchanged.
9. The member is in when its earlier copies can no longer arrive, unless it went out again.
10. A rolled-back disk is reviewed, too.

Each class adds to the one before: `cluster` has the state and the messages, `requests` what clients do, `jobs` what
goes on during an absence, `returns` the rules from 5 on, and `run` the faults, the checks and the schedule. Rows,
fragments, the bucket's own replicas and the steps of a ring change are left to the simulator.
"""
