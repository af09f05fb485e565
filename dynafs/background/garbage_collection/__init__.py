"""Garbage collection: frees the chunks and tombstones of deleted objects.

A chunk is removed when its references are dead and no record on any node lists it (`job`, `reference_sweep`,
`manifest_scan`). For that proof, collectors share one pass over each member's records (`scan_schedule`, `shared_pass`,
`use_reader`). A tombstone is removed when every replica node holds it (`tombstones`).
"""
