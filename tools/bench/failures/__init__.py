"""What clients notice while one node fails, on the set-up of `bench deployed`.

The stores are set up as deployed, on 3, 4 or 6 nodes, and run one after the other. One S3 client sends GETs and PUTs of
4 KiB and 2 MiB, listings, deletes, copies, multipart uploads, and conditional and versioned writes to the first node.
They start at a fixed pace and are never retried. A request's time counts from when it was due, and it fails after 60 s.
MinIO gets 36 requests a second, and dynafs 44, because it also has `--available` and `--keep-both` buckets. Garage gets
30: it has no versions or conditional writes. It syncs its writes, but serves without TLS.

The last node fails for 20 s (`--seconds`). Requests count from 3 s before the fault until 8 s after it (`--after`).

- `none`: stays healthy; this is the control
- `restart`, `kill`: gets SIGTERM or SIGKILL, and starts again when the fault ends
- `freeze`, `stutter`: is stopped by SIGSTOP, throughout or for 0.9 s of each second
- `disk_hang`, `disk_slow`: has its file system frozen, throughout or for 0.9 s of each second; this blocks only writes,
  and needs root
- `busy_kill`, `busy_none`: is killed or stays healthy, while eight more writers upload objects of 1 MiB at full speed
  until 3 s into the fault

A cell covers all rounds. It has the slowest request, the number over 300 ms, and the number that failed; `--details`
lists those. The chart shows the slowest request that started in each second of any round, on a logarithmic scale.
"""
