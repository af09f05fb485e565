"""What do operators look at, and what do they order?

Problem: an operator must see which node holds what, and must not be able to remove more nodes than the rest can spare.

Rule: counts come from reading the data itself (`census`, `replicas`), and each node reports its own state (`survey`).
Before an order that affects a node is carried out, the remaining nodes are checked (`maintenance`).

Tested with real nodes, and in the simulator against the contents of its disks.

Imports: `background` and all that it may import, and thus every other group. `pyproject.toml` orders the packages.

Terms, in addition to those of the groups below:

- A *survey* asks all nodes for their reports about themselves.
- The *verdict* of the cluster is the summary that `dynafs status` derives from a survey. The manual says health status.
- A *census* counts the good copies and fragments of every file.
- The *notifier* is the task that takes the verdict at intervals, for notifications and metrics.
"""
