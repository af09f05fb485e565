"""Support code for tests in several directories and for tools/: ports, clusters, a proxy, pairs of nodes, disks.

Import it as `tests.support`, from everywhere: under a second name its modules would exist twice, each with its own
state. Helpers for one subject are in its folder, such as `s3` or `recovery`. Nothing is imported from a test module or
a `conftest.py`: what a second module needs moves here.

Starting things costs more than most tests do, so:

- Nodes and commands are forked from a process that has imported dynafs (`tests/support/commands.py`). They are real
  processes that can be killed. Each earlier release has such a process of its own. Forked processes exit without
  freeing their modules, so tests of the start and of the exit run the interpreter, as do the nodes of rolling upgrades.
  A forked supervisor has its nodes forked too, unless a test turns `Machine.forks_children` off, and a forked node its
  check before a restart. Shell scripts get the command from `FORK_SERVER.shell_function()`.
- Tests marked `shares_cluster` use one cluster per module, each with its `own_bucket`. A test that stops nodes, changes
  settings or counts what they hold gets its own cluster.
- Tests that are not about timeouts have long ones, but shorten the waits that nodes derive from them. After a lost
  disk, a node of a `LocalCluster` waits for three of its own request timeouts, and one of a `PatientCluster` for two
  seconds (`tests/support/patience.py`).

Most console tests hold a response back during a click, and a change until earlier reads have ended (`ORDERLY_REQUESTS`
in `tests/support/browser.py`), so a test of such a race must turn that off.
"""
