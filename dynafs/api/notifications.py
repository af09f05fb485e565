"""Events of files, the rules that send them, and their targets."""

import msgspec
from msgspec import UNSET, UnsetType

from dynafs.api.operating.status import ClusterStatus
from dynafs.api.result import Result
from dynafs.api.scalars import Count, UnixMs
from dynafs.files.notifications import Rules


class FileEvent(Result, frozen=True):
    """One change of an object. event: its name in S3. sequencer: sorts the writes of one object. key_id, address: of
    the client. Only a stored object has a size, a type, metadata and s3_etag, the ETag as S3 shows it."""

    event: str
    bucket: str
    path: str
    unix_ms: UnixMs
    sequencer: str
    version_id: str
    key_id: str
    address: str
    size_bytes: Count | None
    s3_etag: str
    content_type: str
    metadata: dict[str, str]


class Notifications(Result, frozen=True, forbid_unknown_fields=True):
    """All notification rules of a bucket."""

    rules: Rules = ()


class NewTarget(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A webhook. secret: sent as a bearer token; null keeps the stored one, and empty removes it.
    gets_status: whether it is told when the health status of the cluster changes; if omitted, that stays as it is."""

    url: str
    secret: str | None = None
    gets_status: bool | UnsetType = UNSET


class TargetSpec(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A webhook. url: only an export with secrets has its path, and none its query; as exported, it keeps the stored
    one. secret: never exported. has_secret: true insists on one, and false removes it.
    gets_status: whether it is told when the health status of the cluster changes."""

    url: str | UnsetType = UNSET
    secret: str | UnsetType = UNSET
    has_secret: bool | UnsetType = UNSET
    gets_status: bool | UnsetType = UNSET


class TargetStatus(Result, frozen=True):
    """A webhook. url: without path and query. arn: its name in S3. is_unreadable: sealed with another cluster secret.
    buckets: whose rules use it. backlog: events that wait for delivery, the oldest since oldest_unix_ms.
    gets_status: it is told when the health status of the cluster changes; those changes count as events, too."""

    name: str
    url: str
    arn: str
    has_secret: bool
    is_unreadable: bool
    buckets: list[str]
    backlog: Count
    oldest_unix_ms: UnixMs
    last_error: str
    gets_status: bool = False


class TargetList(Result, frozen=True):
    """All targets of the cluster."""

    targets: list[TargetStatus]


class TargetTest(Result, frozen=True):
    """node: the sender of the test event. error: empty if the target has accepted it."""

    node: str
    error: str


class MissedStatus(Result, frozen=True):
    """A change of the health status that a later one replaced before the target accepted it. text: its worst
    problem."""

    unix_ms: UnixMs
    verdict: str
    text: str


class StatusMessage(Result, frozen=True):
    """What a target of the status is sent. text: all of it, for a chat. event: "status.changed" or "status.test".
    id: the same in every attempt. previous: the health status of the change before, empty for the first."""

    text: str
    event: str
    id: str
    cluster: str
    unix_ms: UnixMs
    verdict: str
    previous: str
    missed: list[MissedStatus]
    status: ClusterStatus
