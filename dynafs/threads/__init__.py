"""Threads for the bytes of large bodies.

Problem: a node has one event loop. While it copies, hashes and sends the bytes of a large body itself, no number of
cores makes the node faster, and small requests wait.

Rule: the event loop decides, and threads move the bytes. A job is as large as possible, preferably a whole chunk, and
spends its time in calls that release the GIL. It touches only what it was given: no transport, budget, metric or
index. No job waits for a disk, or for more than a few milliseconds for a socket, so neither can use up the threads.

Alternatives: a hand-over to `ThreadPoolExecutor` costs the loop nearly twice as much, and the default one runs work
that may block. Several event loops would need locks around all state. Several processes are `--nodes-per-disk`.

Tested with real threads and sockets. The simulator's loop runs each job at once.
"""
