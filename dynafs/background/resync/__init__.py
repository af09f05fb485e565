"""Resync: a node with an empty disk, or with new partitions, fetches its records, chunks and fragments.

Three modules restore a lost disk:
- `bulk_refill` starts at once, and fetches the records and then the chunks. It is fast, but may miss something.
- `refill` waits until all requests from before the loss have ended, and then pulls the records that still differ.
  Until then the node refuses reads, because it may have acknowledged writes that it no longer has.
- `fragment_refill` rebuilds the node's erasure-coded fragments, with the same wait.

The other modules do the copying, both for a lost disk and for a ring change:
- `tree_pull` compares Merkle trees with peers, and fetches the records and chunks that are missing.
- `record_stream` copies records from one peer in bulk, which is faster when most are missing.
- `bulk_copy` divides such a copy among several peers.
- `fill` finds missing fragments, and copies or rebuilds them.
- `fetch_queue` sorts missing chunks and fragments by their position on the sender's disk, to save seeks. A long queue
  is sorted in a temporary file (`storage/sorter.py`), which takes about 60 bytes per chunk and sender.
"""
