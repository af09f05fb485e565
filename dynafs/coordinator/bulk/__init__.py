"""How are many files deleted at once?

Problem: a conditional delete takes two synced rounds, and the removal of a version five. One after the other, they are
far slower than the writes of many clients, above all between sites and on hard disks.

Rule: deletes of distinct files run in waves (`waves`). Each runs the code of a single delete, so conditions, locks and
events have no second implementation. Only their reads, promises and accepts share messages (`shared_rounds`). Deletes
without a condition or versions have a shorter way (`coordinator.batch_delete`). Removals of many versions of one
file share a change of its head (`purges`).

Alternatives: a tombstone that is stamped just above the judged version would need no promise, but could appear below a
conditional write that has relied on that version.

Tested by `sim/scenarios/waves.py` with planted bugs, and by counts of round trips in `tests/background/expiry`.
"""
