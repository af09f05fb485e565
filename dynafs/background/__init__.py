"""What does a cluster do with its data while no client asks?

Problem: nodes go down, disks lose data, and writes stop half way. Missing replicas must be restored before a client
needs them, and unused data must be freed, without a leader and without removing anything that is still in use.

Rule: each package has one or a few jobs (`jobs`), which every node runs for its own data. Requests never wait for them.

Tested in the simulator: after every run all replicas are in place, nothing else is stored, and no hint is left.

Imports: `objects` and all that it may import. `pyproject.toml` orders the packages; `repair`, which has what the repair
jobs share, is in the lowest layer.

Terms, in addition to those of the groups below:

- A *stray* is a copy that a node still stores although the ring assigns it to other nodes, as after a ring change.
- The *collector* is a node's garbage collection job, which frees that node's own chunks.
- The *walk* is the job that reads a node's records in key order, and checks them and their references.
"""
