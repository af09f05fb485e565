"""Messages: the typed head of every request and reply between nodes.

Rule 1: a message is a msgspec struct, tagged and array-like: short on the wire, checked when decoded.
Rule 2: fields are only appended, with a default; readers ignore unknown ones, so versions n and n+1 interoperate.
Rule 3: bulk (chunk bytes, records, listing rows) travels in the frame's body, never in the head.
"""
