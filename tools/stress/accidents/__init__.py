"""`tools/dev stress accidents`: real nodes boot with an operator's slip, which is then undone.

A case is one row of each of three tables: `layouts`, slips (`file_slips`, `setting_slips`) and reaches (`cases`).
`trial` has its steps, and `rules` what must hold. Rows of `upkeep` stand in for the slip where nobody makes a mistake;
their steps are in `upkeep_trial` and `procedures`. Everything else runs the nodes:

    preparation fills a store, with the `leftovers` of an old one: dead space, expired tombstones, an interrupted upload
    sandbox     gives each case its own mounts, loopback network and processes, so that all use the same paths and ports
    disks       mounts a copy of the prepared store
    processes   forks the `dynafs` command
    fleet       starts and stops all nodes, and tells a refusal from a crash or a hang
    aging       lets time pass, and runs the jobs that remove data
    objects     writes and reads as a client, through `api`
    operation   acts as the clients and the operator during upkeep
    waiting     fits time limits to the load of the machine

A case is named LAYOUT:TARGET:SLIP:REACH, from these parts:

- layout: with `--config`: `one`, `two` (one replica), `three`, `four`, `coded`, `index` (on a separate disk),
  `encrypted`; with `--data`: `data`, `data-three`, `machine` (three disks), `machine-index`; and `minio`
- target: a disk (`data`, `ssd`, `etc`) or any path that the prepared store has on it, with `N` for a number; a setting,
  variable or option that names a path, an identity or a key
- slip: of a path: `missing`, `empty`, `unreadable`, `old`, `swapped`; otherwise `wrong`, `unset`, `swapped`, `empty`,
  `in-file`
- reach: `one`, `half`, `majority` (which boots first), `all`

Each case must pass these checks:

- Restorable: after the undo, every version can be read. So can the writes made meanwhile, or the status says how to get
  them
- Truthful: the status is healthy only if every version can be read, during the slip and after it
- Closed: a revoked key stays revoked, and a node needs a login unless the status warns of that
- Kept: every chunk is still on some disk, whatever the indexes say
- Orderly: a node that refuses to start names a path, a setting or a command, and none hangs or logs a traceback
- Jobs: each job ends a run on every ready node. In `LAYOUT:nothing`, a deleted object also leaves the disks

If a slip hides every disk of the store, nodes cannot tell it from a first start or a restore. During such a slip only
the login is checked, and its writes need not return.

A case LAYOUT:upkeep:ROW:REACH has an ordinary failure, or a procedure of the manual. Clients write, delete and
overwrite before, during and after it. Within two days, it must pass two more checks in the place of Truthful:

- Unattended: the status is as good as before, without any command beyond those of the procedure
- Collecting: no segment file has a chunk of a deleted object, while the interrupted upload keeps its week. A reclaim
  ends each day, because routine compaction skips such small segments; it frees no orphans

With `--upgrade-from`, an earlier release prepares the store, so that every case begins with an upgrade.

The prepared nodes were killed, so half of the objects are only in the logs of their indexes; `--clean-stop` changes
that. For garbage collection and self-healing, 30 days pass during the slip and again after it (`--days`). The wall
clock does not move, and the disks are in memory.
"""
