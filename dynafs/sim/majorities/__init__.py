"""Majorities that start on empty or rolled-back disks while the other members are off, and whole clusters that do.

Problem: such a majority serves as a cluster of its own, so the run has two histories. Reads are not linearizable across
that fork, and two ring states can have one version. Yet self-healing acts on both sides, and encrypted objects and
Deny policies depend on the ring state.

Rule: `plan` says what happens before the fork, on the majority's side, and when the disks return; `workload` carries it
out. `restorable` is the invariant: an acknowledged object that an export of the disks can restore stays restorable
until a client deletes or overwrites it. `reunion` checks what the cluster must serve in the end, locked versions too.

Clocks differ by milliseconds only: across a fork, nothing else can order two writes of one name.
"""
