"""Conversion: turns whole copies of chunks into erasure-coded fragments, or back when the code is turned off.

Problem: old chunks, and those written while a node was down, may be in the wrong one of these two *forms*. They must be
converted while clients use them, on disks without room for both forms, and without ever losing redundancy.

Rule: a *piece* (a copy or a fragment) is never converted in place. In either direction, its node does this (`piece`):

1. It sends the new form to the nodes that should store it.
2. Those nodes read their pieces back (`repair.verification`), and any damaged or wrong piece is sent again.
3. They confirm each reference, which ties a piece to an upload. Only this step has a time limit, so slow links and
   disks delay the conversion but do not stop it.
4. It drops its own piece.

Nodes work segment by segment, so that compaction frees space as they go (`backlog`, `job`). The index shows what is
left, so the work resumes after a restart. When the code is off and no member has a fragment, the ring stops assigning
nodes to fragments (`job`). It does not wait for the remains of interrupted uploads (`orphans`).

Alternatives: turning the code off by a ring change that decodes everything would need room for both forms, and keep a
failed disk from being replaced for days.

Tested by the model in `tests/suites/model`, and in the simulator, which switches the code on and off during faults.
"""
