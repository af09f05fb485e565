"""`dynafs serve` with several nodes: a supervisor, and one process of `dynafs serve --data` for each node.

Problem: a node uses one disk and about one core, but operators think in machines.

Rule: the nodes stay ordinary, and the supervisor is on no request's path. The first node founds or joins a cluster like
a single one. Every further node gets the secrets from another one's directory, and a member adds it to the ring
(`ring_changes.local_nodes`). So a first start and a new disk take the same steps, and either can be interrupted.

The machine has no state outside its disks. A directory is recognised by its contents, never by its path or position.
An empty one gets nodes only if it cannot be the mount point of a missing disk.

Alternatives: one node with many disks would need a second layer of placement and repair, and still use one core.

Tested on real processes and mounts in `tests/suites/machine`.
"""
