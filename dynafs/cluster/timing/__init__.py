"""How long does a request wait for a node?

Problem: one slow node must not slow down every request, and an overloaded cluster must not get more requests for it.

Rule: every operation on a record has a deadline (`deadlines`); a chunk waits as long as the disk works
(`disk_deadline`). A read that waits longer than most others did asks one more owner (`hedging`), within a budget. Nodes
that were slow a moment ago are asked last (`latency`), and the status names those that stay so (`slowdowns`).

Tested in virtual time.
"""
