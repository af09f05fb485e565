"""dynafs beside MinIO and Garage on emulated hard disks.

Each node has ext4 on its own emulated disk (`tools/stress/disks/hard_disk.c`), with one head, 8 ms per seek or flush,
and 150 MB/s. The emulators share the cores with the nodes, and Garage syncs its writes. Cold means mounted and started
anew, with no object read twice. Beside the rates, the command prints the disk time per request, which depends less on
the machine.

For dynafs alone, it also measures background jobs and the worst `/healthz` during them, an index ten times as large as
its cache, write amplification and idle writes. A refill or conversion is measured for at most `--job-seconds`, then
finished without delays and checked by a census. Several runs can share a machine.
"""
