"""Upkeep of the local disk: compaction and compression of segments and the index, and checkpoints of the index.

Compaction rewrites a segment once this share of it is dead. The share for a range of the index is in brackets:

- after deletes: 50 % (50 %)
- after a ring change, a handoff or a conversion: 5 % (10 %)
- after a start, and about hourly: 50 % (10 %)
- on `dynafs jobs --start compaction`: 50 % (0.5 %)
- above `storage.soft_mark` (90 %), about hourly: 2 % (10 %)
- above `storage.hard_mark` (95 %), and on `dynafs space reclaim`: 2 % (0.5 %)
"""
