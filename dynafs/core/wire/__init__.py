"""WHICH bytes? Pure.

Problem: bytes on disk and between nodes outlive the code that wrote them, arrive in any slicing, and can be damaged.

Rule: one place per format, each with a version number, a size limit and one error (`RemoteProtocolError`):
`frames` (length-prefixed envelopes on a connection), `messages` (typed requests and replies, msgspec), `handshake`
(proof of the secret, and keys), `noise` (the exchange below it), `seal` (encrypted frames), `records` (a file's record,
on disk and in flight, with its own checksum), `segments` (chunks on disk, self-describing). Bulk bytes are received
directly into their final buffer, which the frame decoder provides.

Tested by round trips, any slicing, any garbage, frozen bytes, and the bytes of another implementation of Noise.
"""
