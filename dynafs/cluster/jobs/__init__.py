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

These rules set the pace of jobs:

- Transfers slow down when the 90th percentile of client latency rises by 30 % and 0.3 ms on any node
  (`jobs/throttle.py`). Under a light load, jobs that restore replicas tolerate 30 % and 20 ms. If clients stay slow
  anyway, that latency becomes the new normal, and the jobs speed up again. A job that an operator has started keeps
  half its pace, but its transfers still have less in flight.
- A routine run gets a growing share of the processor after a quarter of the time to its deadline (`jobs/budget.py`).
  After half of that time, the limit ends, and the run keeps half its pace however slow clients are.
- The walk takes a shortcut if no record has changed, and at most 1,024 records have chunks, tombstones or other pending
  work: it reads only those (`background/scrub/shortlist.py`).
- The scrub doubles its pace for every 3 days that it lags behind, up to 64 times, with the default period
  (`background/scrub/job.py`). After a pass, it rests three times as long as the pass took, and at least about 7 hours.
- However slow clients are, restoring replicas keeps a share of 17 %, and the walk, scrub, compaction and census 6 %.
- The deadline of a run is the job's interval, but 6 hours for `lifecycle` and `collection`; the latter is also bound by
  `healing.reference_age_s`.

These rules set their schedules:

- A job that is due runs within 45 seconds of a start, but `lifecycle` and `expiry` wait ten minutes. These two,
  `scrub`, `walk` and `tree-rebuild` continue where they stopped. A job that fails is retried after 1, 2, 4, ...
  minutes.
- The ages of tombstones, hints, references and incomplete uploads count in calendar time, and so does
  `healing.rebuild_after_s`. The grace period of deleted chunks counts only running time, across restarts.
  `healing.out_after_s` counts running time since the node's start.
- The scrub is overdue if it has not completed within its period, and another routine job within three intervals and at
  least three days. After a shutdown of more than two days, a job that was on time has three days to catch up.
"""
