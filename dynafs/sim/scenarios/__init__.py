"""Named scenarios: short scripts, each for what dynafs promises in one kind of trouble.

A script may leave the world broken. The runner then ends all faults, reads every file through every node and runs all
checkers (`run.settle`, `checkers`). Run one with many seeds: `tools/dev sim --scenario NAME --seeds 100`.
"""

from dynafs.sim.scenarios import (
    aging,
    agreement,
    assembling,
    availability,
    batches,
    blind,
    buckets,
    collection,
    compression,
    conditions,
    copies,
    handoff,
    lost_majority,
    quorums,
    ranges,
    recovery,
    references,
    repeats,
    ring,
    rollback,
    transfers,
    trees,
    version_upkeep,
    versions,
    zones,
)
from dynafs.sim.scenarios.stage import SCENARIOS, run_scenario

__all__ = [
    "SCENARIOS",
    "aging",
    "agreement",
    "assembling",
    "availability",
    "batches",
    "blind",
    "buckets",
    "collection",
    "compression",
    "conditions",
    "copies",
    "handoff",
    "lost_majority",
    "quorums",
    "ranges",
    "recovery",
    "references",
    "repeats",
    "ring",
    "rollback",
    "run_scenario",
    "transfers",
    "trees",
    "version_upkeep",
    "versions",
    "zones",
]
