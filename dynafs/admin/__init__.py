"""What do operators look at, and what do they order?

Problem: an operator must see which node holds what, and must not be able to remove more nodes than the rest can spare.

Rule: counts come from reading the data itself (`census`, `replicas`), and each node reports its own state (`survey`).
Before an order that affects a node is carried out, the remaining nodes are checked (`maintenance`).

Tested with real nodes, and in the simulator against the contents of its disks.
"""
