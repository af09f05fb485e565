"""Who learns that a file has changed?

Problem: an event that is sent after the response is lost in a crash. One that is stored before the commit is false if
the commit is refused.

Rule: the node that serves a write stores its event after the commit and before the response (`announcer`). If that
fails, the client gets an unknown outcome. Events wait in pages, which are ordinary records of a hidden bucket
(`pages`). A node overwrites its open page of a target with the events that are not delivered yet, and concurrent
writes share one such store (`outbox`). Any other page is delivered by its first live owner (`backlog`), so a full page
and the page of a crashed node are the same case. A change that may have happened is queued as an intent, and judged by
reading the file (`intents`).

Alternatives: see `docs/decisions/0015-events-stored-before-the-response.md`.

Tested in the simulator (`sim/events`), and with real webhooks in tests/suites/contract.
"""
