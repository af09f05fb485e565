"""How are copies repaired, and how is unused data removed?

Problem: nodes go down, disks lose data, writes stop half way. Missing copies must be restored before a client needs
them, and the space of unused data must be freed, without a leader and without removing anything still in use.

Rule: hints deliver the writes that an owner missed (`handoff`). Hash trees find the copies that differ
(`tree_descent`, `tree_comparison`, `leaf_exchange`, `anti_entropy`). A walk over all records confirms which chunks are
in use (`record_walk`, `shortlist`, `bulk_confirmation`). A scrub reads and verifies every chunk (`scrub`). An empty
disk is refilled before its node answers reads (`refill`).

A chunk is removed when its references are dead and no record on any node lists it
(`garbage_collection`, `reference_sweep`, `upload_lookup`, `manifest_scan`), for which collectors share one pass over
each member's records (`scan_schedule`, `shared_pass`, `use_reader`). A tombstone is removed when every owner holds it
(`tombstones`); a segment when most of it is dead, or when it compresses well (`compaction`).

Map:

- Missed writes: `handoff`, `anti_entropy`, `tree_descent`, `tree_comparison`, `leaf_exchange`, `record_comparison`,
  `tree_rebuild`.
- The walk and the scrub: `record_walk`, `shortlist`, `bulk_confirmation`, `histories`, `future_files`, `scrub`,
  `disk_order`, `former_positions`.
- Filling a disk: `refill`, `bulk_refill`, `bulk_copy`, `record_stream`, `tree_pull`, `fetch_queue`.
- Fragments: `conversion`, `fill`, `fragment_refill`.
- Members that return or leave: `returning`, `return_review`, `unconfirmed_records`, `zombies`, `former_records`,
  `stray_survey`, `strays`, `rescue`.
- Collecting what was deleted: `garbage_collection`, `grace`, `reference_sweep`, `upload_lookup`, `hidden_versions`,
  `deleted_backlog`, `tombstones`.
- Proving that a chunk is unused: `manifest_scan`, `candidates`, `scan_schedule`, `shared_pass`, `use_reader`,
  `accepted_losses`.
- Upkeep of the local disk: `compaction`, `segment_rewriter`, `segment_usage`, `index_compaction`, `checkpointing`.
- Shared by jobs: `transfer`, `verification`, `cold_rows`, `job_runs`.

Tested in the simulator: after every run all copies are in place, nothing else is stored, and no hint is left.
"""
