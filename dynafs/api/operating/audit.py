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

    key: the id of the access key, or `token` for http.token. It is empty if the request had no valid key.
    path: the request's percent-encoded path.
    status: the HTTP status, or 0 if the client closed the connection before a response.
    error: the error code.
    details: the JSON body, or the files of a form.
    suppressed: how many refused requests from this address have no entry of their own.
    operation: the operation's name in the S3 API.
    bucket: the bucket of an S3 request, a copy, a form or a multipart upload.
    file: the object's path in that bucket.
    source: the BUCKET/PATH that is copied or moved.
    deleted: the BUCKET/PATH of each object whose deletion was confirmed.
    session: the id of a temporary key. `key` is then its parent, or the user of a web identity.
    session_name: the temporary key's RoleSessionName.
    roles: the roles of a web identity.
    denied_by: the rule that refused the request.
    claimed_key: the key that the request named, but did not prove to have.
    version: the id of the version that was read or has expired.
    sent_bytes: the size of the response body.
    range: the byte range that was read.
    key_name: the name that the key had at the time.
    rule: the rule by which the store deleted something.
    parent: the user whose service account `key` is.
    deleted_count: in responses, the number of deleted objects if `deleted` was cut to its first name.
    link: the link to a folder that was made, revoked or used. For its visitors, `key` is its maker.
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
    parent: str = ""
    deleted_count: Count = 0
    link: str = ""

    @property
    def unix_ms(self) -> int:
        """Its time."""
        return int(self.time.timestamp() * 1000)


class AuditGap(msgspec.Struct):
    """A period in which a log may have missed entries.

    cause: `dropped` if its file could not be written, `stopped` if the node crashed, `off` if settings disabled the
        log, or `several` for old gaps that were merged.
    entries: how many entries were dropped.
    buckets: the buckets that were recorded nevertheless.
    """

    cause: str
    since_unix_ms: int
    until_unix_ms: int
    entries: Count = 0
    buckets: list[str] = []


class AuditEntries(msgspec.Struct, frozen=True):
    """The latest entries of all nodes, the newest first.

    silent: the nodes that did not answer, each with an error code.
    """

    entries: list[AuditEntry]
    silent: dict[str, str]
