"""Resync: a node with an empty disk, or with new partitions, fetches its records, chunks and fragments.

The scrub and the conversion sort their chunks by segment and offset (`background/repair/disk_order.py`). A refill or a
ring change does the same with the positions at its sources (`background/resync/fetch_queue.py`): it fetches a few
chunks while it compares, the rest in runs of neighbours, and then compares again. A long list is sorted in a temporary
file beside the segments (`storage/sorter.py`), which takes about 60 bytes per chunk and source.

A node with an empty disk counts as another writer of versions. It refuses reads until `background/resync/refill.py` has
pulled the records of its peers, because it may have confirmed writes that it no longer has. That pull must wait until
older requests have ended. Meanwhile `background/resync/bulk_refill.py` fetches the records and then the chunks, so the
pull only copies the leaves that still differ. Reads wait for it, so it does not queue in the window. Fragments of an
erasure code are rebuilt by `background/resync/fragment_refill.py`, with the same wait.

Records are streamed in key order (`background/resync/bulk_copy.py`), also by a new owner that lacks a thousand or more.
Those that the node does not have are verified and written in batches, without a look-up or a merge. A former owner
compares a page of records with all owners at once, and needs hints only for those that differ.
"""
