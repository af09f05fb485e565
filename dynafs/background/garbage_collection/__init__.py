"""Garbage collection: frees the chunks and tombstones of deleted objects.

A chunk is removed when its references are dead and no record on any node lists it (`job`, `reference_sweep`,
`manifest_scan`). For that proof, collectors share one pass over each member's records (`scan_schedule`, `shared_pass`,
`use_reader`). Without a recorded delete, that proof is not enough (`backstop`, `orphans`, `record_gap`,
`orphan_reports`). A tombstone is removed when every replica node holds it (`tombstones`).
"""
