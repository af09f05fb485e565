"""How do stored chunks change between whole copies and fragments?

Problem: old data, and what was written while a holder was down, must take the form that the ring asks for: while
clients use it, on disks without room for both forms, and never with less redundancy than either gives.

Rule: nothing is replaced. Each node adds the other form of what it stores. Every place of that form then reads its
piece (`repair.verification`), and gets a good one if that is damaged or wrong. Only then, and after all have confirmed
each reference, does the node drop its own piece (`piece`). The confirmation alone has a time limit, so slow links and
disks delay the conversion but do not stop it. The same step serves both directions. Nodes work segment by segment, so
that compaction frees space as they go (`backlog`, `job`). What is left follows from the index, so the work resumes by
itself. When the code is off and no member has a fragment, the ring gives up its holders (`job`).

Alternatives: turning the code off by a ring change that decodes everything would need room for both forms, and keep a
failed disk from being replaced for days.

Tested by the model in `tests/model`, and in the simulator, which switches the code on and off during faults.
"""
