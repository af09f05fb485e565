"""Erasure coding in the simulator.

Problem: repair hides a stripe that was acknowledged or converted with too few fragments, and random faults seldom
destroy just the disks that would show it.

Rule: after each fault and once a second, `survival` reads the disks and tries every loss that the ring promises to
survive. It uses none of the counting of plans or the census. `at_rest` says which pieces must be left in the end.
`plan` draws experiments on machines with one or two disks.
"""
