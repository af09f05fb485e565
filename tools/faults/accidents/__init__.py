"""`tools/dev stress accidents`: real nodes boot with an operator's slip, which is then undone.

A case is one row of each of three tables: `layouts`, slips (`file_slips`, `setting_slips`) and reaches (`cases`).
`trial` has its steps, and `rules` what must hold. Everything else runs the nodes:

    sandbox     gives each case its own mounts, loopback network and processes, so that all use the same paths and ports
    disks       mounts a copy of the prepared store
    processes   forks the `dynafs` command
    fleet       starts and stops all nodes, and tells a refusal from a crash or a hang
    aging       lets time pass, and runs the jobs that remove data
    objects     writes and reads as a client, through `api`
    waiting     fits time limits to the load of the machine
"""
