"""How does data follow a new ring?

Problem: owners change while clients read and write.

Rule: the ring changes in steps that its members agree on (`rebalancer`). New owners pull their partitions from enough
of the current owners (`partition_pull`). Meanwhile, reads and writes need quorums of both. How many owners are enough
follows from the policies in use (`policy_survey`).

Tested in the simulator with nodes that crash in every step, and with real nodes under load.
"""
