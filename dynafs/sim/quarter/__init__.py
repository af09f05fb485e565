"""A quarter in the life of a store, with the default intervals and graces, on nodes that may be off for most of a day.

`workload` has the clients, `rot` flips bits and times their discovery, `levels` measures the disks, and `days` runs it
all. `scale` has what differs from a real node, so that 91 days take minutes. `tools/dev sim quarter` prints the result.
"""
