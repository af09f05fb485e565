"""The audit log."""

from datetime import datetime
from typing import Any

import msgspec

from dynafs.api.scalars import Count

#: The logs of a node.
CHANGES = "changes"
READS = "reads"
EXPIRY = "expiry"


class AuditEntry(msgspec.Struct, omit_defaults=True):
    """A request, or a delete by the store itself.

    key: id of the access key, `token` for http.token; empty when the request had none that is valid. path:
    percent-encoded. status: 0 when the client closed the connection before a response. error: code of the error.
    details: JSON body, or the files of a form. suppressed: refusals of this address that have no entry of their own.
    operation: its name in the S3 API. bucket: that an S3 request, a copy, a form or a multipart upload is about. file:
    its path in that bucket. source: BUCKET/PATH of what is copied or moved. deleted: BUCKET/PATH of each object whose
    deletion was confirmed. session: id of the temporary key; `key` is its parent, or the user of a web identity.
    session_name: its RoleSessionName. roles: of a web identity. denied_by: the rule behind a refusal. claimed_key: the
    key that a request named without proving it. version: id of the version that was read or has expired. sent_bytes: of
    the response's body. range: that was read. key_name: at that time. rule: by which the store has deleted something.
    """

    time: datetime
    request: str
    key: str
    address: str
    method: str
    path: str
    status: int
    size_bytes: Count
    error: str = ""
    details: Any = None
    suppressed: Count = 0
    operation: str = ""
    bucket: str = ""
    file: str = ""
    source: str = ""
    deleted: list[str] = []
    session: str = ""
    session_name: str = ""
    roles: list[str] = []
    denied_by: str = ""
    claimed_key: str = ""
    version: str = ""
    sent_bytes: Count = 0
    range: str = ""
    key_name: str = ""
    rule: str = ""

    @property
    def unix_ms(self) -> int:
        """Its time."""
        return int(self.time.timestamp() * 1000)


class AuditGap(msgspec.Struct):
    """A time in which a log may have missed entries.

    cause: `dropped`: its file could not be written; `stopped`: the node crashed; `off`: by its settings; `several`: old
    gaps that count as one. entries: how many were dropped. buckets: those that were recorded nevertheless.
    """

    cause: str
    since_unix_ms: int
    until_unix_ms: int
    entries: Count = 0
    buckets: list[str] = []


class AuditEntries(msgspec.Struct, frozen=True):
    """The latest entries of all nodes, the newest first. silent: {node: code of why it did not answer}."""

    entries: list[AuditEntry]
    silent: dict[str, str]
