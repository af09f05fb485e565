"""Upkeep of the local disk: compaction and compression of segments and the index, and checkpoints of the index."""
