"""Entries for what the store deletes by itself."""

from datetime import UTC, datetime
from typing import NamedTuple

from dynafs.api.operating.audit import AuditEntry
from dynafs.core.files import FileName
from dynafs.errors import DynafsError, NotFound, PreconditionFailed, VersionLocked
from dynafs.local.ports import Clock
from dynafs.objects.auditing.logs import Log

EXPIRE_OBJECT = "ExpireObject"
EXPIRE_VERSION = "ExpireVersion"
EXPIRE_MARKER = "ExpireDeleteMarker"
EXPIRE_UPLOAD = "ExpireUpload"
#: In place of a key; no key's id has a colon.
LIFECYCLE_KEY = "dynafs:lifecycle"
EXPIRY_KEY = "dynafs:expiry"
#: A client has deleted, replaced or locked the version first.
OVERTAKEN = NotFound | PreconditionFailed | VersionLocked


class Expired(NamedTuple):
    """Something that the store deletes by itself.

    id: the id of the version or of the upload.
    """

    operation: str
    name: FileName
    id: str


class OwnDeletes:
    """Records the deletes of one job.

    log: the log to write to, or None while it is off.
    """

    def __init__(self, log: Log | None, clock: Clock, key: str) -> None:
        self._log = log
        self._clock = clock
        self._key = key

    def add(self, expired: Expired, rule: str, error: DynafsError | None = None) -> None:
        """Record a delete, also one that has failed but may still take effect."""
        if error is None:
            self._add(expired, rule, 204)
        elif not isinstance(error, OVERTAKEN):
            self._add(expired, rule, 503, error.code)

    def add_interrupted(self, expired: Expired, rule: str) -> None:
        """Record a delete that is under way when the node stops."""
        self._add(expired, rule, 0)

    def _add(self, expired: Expired, rule: str, status: int, code: str = "") -> None:
        if self._log is None:
            return
        operation, name, target_id = expired
        entry = AuditEntry(
            time=datetime.fromtimestamp(self._clock.wall_ms() / 1000, UTC),
            request="",
            key=self._key,
            address="",
            method="DELETE",
            path="",
            status=status,
            size_bytes=0,
            error=code,
            operation=operation,
            bucket=name.bucket,
            file=name.path,
            rule=rule,
        )
        if operation == EXPIRE_UPLOAD:
            entry.details = {"upload_id": target_id}
        else:
            entry.version = target_id
        self._log.add(entry)
