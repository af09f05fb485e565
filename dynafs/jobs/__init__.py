"""How is background work bounded?

Problem: repair, rebalancing and scans compete with clients for disk, network and processor time.

Rule: all background work runs as jobs (`job`). A job works in small `steps`; between two it can be paused, resumed,
triggered or limited, and it yields to the event loop after a short turn (`turn`). Routine work has a small share of the
processor (`budget`). Jobs slow down while client requests take longer than they do without jobs (`throttle`). Their
transfers share one window (`window`), give way to the clients of all nodes down to a least share (`cluster_throttle`),
and show how far they are (`progress`). Work that no request waits for runs in a bounded number of tasks (`tasks`); when
all are busy it is skipped, because later reads or scans find the same work again.

Jobs keep their last complete run and their position in a `logbook`, so that their `schedule` survives restarts and the
status can tell which are `overdue`.

Tested in virtual time, and by pausing, limiting and breaking jobs of real nodes.
"""
