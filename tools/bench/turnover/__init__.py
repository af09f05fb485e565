"""`tools/dev bench turnover`: whether expiring and freeing keep pace with writing.

Each case has three new nodes with default settings: on `loopback`, on emulated hard `disks`, or at three `sites` with
100 Mbit/s and a round trip of 50 ms. Objects have random bytes: 4 KiB (`inline`) or 128 KiB (`chunks`).

- usual: the light load alone: a GET and a PUT of 1 KiB, then a pause of 50 ms. It goes on in every phase, which shows
  its medians
- written: 48 S3 clients write through the first node for 10 s (`--seconds`). They share a process with the light load
- expired: from setting a rule for all objects and starting `lifecycle` on each node, until all are deleted. The bucket
  must then be empty
- freed: a reclaim, as by `dynafs space reclaim`. The data directories must shrink by 80 % of the bytes of all stored
  replicas, less 3 MiB
- freed, less the wait: with chunks: the same without the 12 s for which a reclaim waits for requests in flight, however
  little it frees
"""
