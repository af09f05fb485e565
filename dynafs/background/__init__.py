"""What does a cluster do with its data while no client asks?

Problem: nodes go down, disks lose data, and writes stop half way. Missing replicas must be restored before a client
needs them, and unused data must be freed, without a leader and without removing anything that is still in use.

Rule: each package has one or a few jobs (`jobs`), which every node runs for its own data. Requests never wait for them.

Tested in the simulator: after every run all replicas are in place, nothing else is stored, and no hint is left.
"""
