"""How does an operator follow the requests of all nodes?

Problem: a request is known only to the node that serves it, and there may be more of them than a link or a reader can
take.

Rule: a trace is a listener (`objects.listening`). Its node polls all members at a limited rate (`traces`). Each member
taps its requests only while it is polled, filters them (`filters`), and keeps the latest ones or just counts them
(`collectors`, `tally`). Nothing is sent twice: each reply says how many requests have matched so far, so the trace
knows how many it has missed, whatever the cause (`trace`).

Alternatives: ending a slow listener, as with bucket events, would fail under the very load that is being investigated.
Counting the busiest names from the stream would be wrong as soon as it has gaps.

Tested in tests/admin/tracing, with real nodes and nginx.
"""
