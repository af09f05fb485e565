"""The index: the RocksDB database in which a node stores everything except the bytes of chunks.

`storage.disk.FAMILIES` lists the contents of the families. The log is RocksDB's write-ahead log.

Problem: RocksDB stores bytes under bytes. Records, chunk locations, references, hints and counts must stay readable,
sorted for the scans that need them, and consistent with each other after a crash.

Rule: `rocks_index` opens the database, set up by `rocks_options`, with one family for each kind of row; `row_codecs`
encodes them. What can be computed from records is written in the same batch as the record: rows for listings
(`listing_rows`), sizes of buckets (`bucket_counts`), and sums of the trees that nodes compare (`merkle`). `scans` reads
pages of rows; `cached_rows` keeps those that nearly every batch changes. `stored` reports rows that cannot be decoded
as damage of this disk.

Tested with the store, on the real and the simulated disk.
"""
