"""Members that come back: a node that was out, rolled back or removed must not bring deleted data back.

- `returning` takes a member that was marked out through the steps of its return.
- `return_review` withdraws the failed writes that only this member has, where they would do harm.
- `unconfirmed_records` searches for the records to review: those that differ at another owner.
- `zombies` removes deleted files from a disk that was restored from a snapshot.
- `former_records` checks the records that a removed node sends.
- `stray_survey` finds the members that must be asked before a tombstone is removed.

The cost of a return follows what has changed. The search compares each partition with one other owner by the Merkle
trees, and prefers an owner that is not refilling a lost disk. It reads the 1,024 branch sums, and on both nodes 72 sums
and one leaf for each change. A leaf has about 150 records at ten million objects. `tools/dev bench return` measures it.
These are its special cases:

- If the member holds a partition that it does not own, or is vacated, the search compares it like any other. Ranges in
  which it has no record are skipped.
- If the owner has not synced a record yet, the owner reports it as different, because a power cut could undo it.
- If no other owner is up, all records of the partition go to the review, which waits for a quorum.
- If heads may have forked, the search compares with every owner.
- If a request fails, or the ring changes, the search goes on after the last leaf that was reviewed.
- If the member's tree lacks one of its first 16 records, the search reads all records. A single wrong row elsewhere
  stays unnoticed until the trees are rebuilt, and its record unreviewed.
- If the owner has wire version 6 or 7, the search reads all records and sends their digests: those trees do not tell
  what is durable.

Three steps follow the size of the store, but run when the member is in again. Before the change back after a rebuild,
it reads the chunks that it has kept, since the other copies are then removed (`background/rebalance/leftovers.py`).
With an erasure code it lists the fragments of its slots, which no tree covers (`background/resync/fill.py`). After a
fork it recounts the histories (`background/scrub/histories.py`).
"""
