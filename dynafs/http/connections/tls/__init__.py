"""TLS for client connections, as a layer between a TCP transport and its protocol.

Problem: the event loop's own TLS transport cannot lend a connection to a thread, and shows a connection to nobody until
its handshake is over.

Rule: OpenSSL does all of TLS, between two memory buffers (`session`). We only move bytes to and from them: first in the
`handshake`, then in the `transport`, or in a thread that has borrowed the session (`lent_session`). The socket, its
write buffer and flow control remain with the TCP transport.
"""
