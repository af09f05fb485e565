"""`tools/dev bench peers`: dynafs beside other stores. Other benchmarks use its clusters and loads too.

A case is one measurement: `request_cases`, `disk_cases`, `repair_cases`. It runs on the clusters of `stores` or on
`single_nodes`, and adds its figures to the `results`. A row compares one of those figures with the best peer or with an
aim (`rows`); `tables` and `chart` show the rows, and need nothing but saved results.

These use plain HTTP and unencrypted peer connections. Each system starts as its own README says.

- all: Default settings. dynafs syncs before it acknowledges; Garage by default does not. Every MiB of every body is
  unique, because stores deduplicate.
- PUT, GET: Presigned S3 requests by wrk to all nodes: 6 connections to each, 2 for 1 MiB, 1 for 16 MiB. Bodies are
  random; GETs read objects that fit in memory, after a warm-up of 4 s: dynafs keeps written chunks out of the page
  cache, so first reads are slower. The systems take turns of 2 s (PUT 16 MiB: 4 s), in an order that each round
  reverses; medians of three rounds. CPU time is that of all nodes, p99 that of the slowest; an event loop's time is
  that of its node's first thread. A single node gets the connections of all three.
- uncached: Each object once, or ranges 4 MiB apart; the stores' files are evicted from the page cache before each pass.
- list, DeleteObjects: One request at a time, in the same turns. A peer's DeleteObjects that takes over 10 s is not
  repeated.
- disk use: Blocks that a new cluster allocates for 256 MiB in objects of 8 MiB, once they have not changed for 15 s.
- refill, census: One run each. Clients fill a new cluster through the native API; that gives the write rate. A node is
  killed, emptied and started. The time ends when it has all records and chunks, which a deep census then verifies.
- 20 ms between nodes: The same refill through TCP relays that add 10 ms each way and use the same two cores. The write
  rate is that without them.
- p99 during a refill: 4 KiB GETs and overwrites at full speed over 8 connections to the other two nodes. Median p99 of
  the 2 s windows in which chunks arrive, against four windows before the loss and four after the refill.
- repair beside the peers: From the start of the wiped node until its data is back, for at most `--watch-seconds`. MinIO
  heals its drive unasked. Garage keeps its metadata, and runs `garage repair blocks` with 8 workers and no pauses.

The time of a resync includes the node's start, and the 12 s for which a wiped node refuses reads. `tools/dev stress
faults refill` is a harder test of latency during a resync. On two cores, noise alone can fail its limit of twice the
usual p99.
"""
