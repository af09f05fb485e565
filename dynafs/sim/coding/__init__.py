"""Erasure coding in the simulator.

Problem: repair hides a stripe that was acknowledged or converted with too few fragments, and random faults seldom
destroy just the disks that would show it.

Rule: after each fault and once a second, `survival` reads the disks and tries every loss that the ring promises to
survive. It uses none of the counting of plans or the census. `at_rest` says which pieces must be left in the end.
`plan` draws experiments on machines with one or two disks.

For the losses, a rotten piece still counts until it is repaired, or until a conversion removes the other form; a
fragment of a lost disk counts only until its node reports the end of the refill. A chunk that was never a stripe needs
two copies instead. At rest, each chunk must have exactly its due form, and a ring without a code no holders. No
simulated file is large enough for manifest pages.
"""
