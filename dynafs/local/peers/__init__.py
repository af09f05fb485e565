"""Node to node: calls over pooled TCP connections.

Problem: thousands of small questions and large chunks per second between the same few nodes, where one slow answer
must not hold up another and a dead peer must cost an error, not a wait.

Rule: per peer one control connection, kept open, and up to two for bulk, opened when a call needs one and closed when
unused; each proved by a mutual handshake. A bulk call waits for its connection instead of taking the control
connection, where a large body would hold up small calls and signs of life. Requests are numbered and answers come in
any order. A call returns a future at once; with no connection it fails at once. Every call has a deadline, which a
transfer renews while it moves (`pending`); cancelling a call frees its place on both sides. A peer that is silent
beyond the ping timeout loses all its connections. One timer for all connections looks at both. Bodies leave within a
window that the receiver's receipts open (`outbox`, `send_window`), and those that fit it whole are received straight
into their final memory. A listener that holds too many received bytes stops reading until the disk caught up.

A distant peer gets one bulk connection. If loss holds that one back while the link has room, it gets up to eight
(`width`), and transfers that wait move to them (`spreader`).

A listener that stops announces it, and goes on serving. Its callers count it as down, and close each connection when
its calls have ended. If the listener closed first, a request on its way would have an unknown outcome.

A connection is sealed with keys that its handshake made (`credentials`, `wire/handshake`, `wire/seal`), unless it is a
direct one between two loopback addresses.

Alternatives: HTTP between nodes measured 14 times fewer calls per second here; gRPC would bring its own loop and
copies. TLS under uvloop leaves a seventh of the calls per second.

Tested by one contract suite over real loopback sockets, with garbage, giants, wrong secrets and silence, and by a relay
that reads, changes, repeats and reorders what passes. The simulator runs this package over slow links.

A node has at most 1024 requests in flight on the connection for small messages, and 32 on each connection for chunks.
The unacknowledged bytes are limited to what the link carries in 0.5 s, from 16 KiB to 32 MiB per connection
(`peers/send_window.py`).
"""

from dynafs.local.peers.listener import PeerListener
from dynafs.local.peers.pool import PeerPool

__all__ = ["PeerListener", "PeerPool"]
