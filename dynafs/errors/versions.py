"""Errors of versioning and Object Lock."""

from dynafs.errors.requests import RequestInvalid
from dynafs.errors.root import DynafsError


class VersionIdInvalid(RequestInvalid):
    """The version id is malformed."""

    code = "version_id_invalid"


class RetentionInvalid(RequestInvalid):
    """The retain-until date is in the past, or too far ahead."""

    code = "retention_invalid"


class LockNotEnabled(DynafsError):
    """The request has a retention or a legal hold, but Object Lock is off in the bucket."""

    code = "lock_not_enabled"

    def __init__(self, bucket: str) -> None:
        super().__init__(f"bucket {bucket} has no Object Lock configuration; turn Object Lock on first", bucket=bucket)


class VersionLocked(DynafsError):
    """Object Lock protects the version; nothing was changed. `reason` names the legal hold or the retention."""

    code = "version_locked"

    def __init__(self, name: str, version_id: str, reason: str) -> None:
        super().__init__(
            f"version {version_id} of {name} is protected by Object Lock: {reason}",
            name=name,
            version_id=version_id,
            reason=reason,
        )


class VersionIsMarker(DynafsError):
    """The version id names a delete marker, which has no contents, tags or lock."""

    code = "version_is_marker"

    def __init__(self, name: str, version_id: str, modified_unix_ms: int) -> None:
        super().__init__(
            f"version {version_id} of {name} is a delete marker",
            name=name,
            version_id=version_id,
            modified_unix_ms=modified_unix_ms,
        )
        self.version_id = version_id
        #: the id for S3 clients, which differs if the marker was imported
        self.s3_id = version_id
        self.modified_unix_ms = modified_unix_ms


class ClocksDisagree(DynafsError):
    """No majority of an object's replica nodes agrees on the time, which versions and locks depend on; nothing was
    changed."""

    code = "clocks_disagree"
    retryable = True

    def __init__(self, clocks_unix_ms: dict[str, int]) -> None:
        super().__init__(
            f"no majority of the replica nodes agrees on the time; check the clocks of {', '.join(clocks_unix_ms)}",
            clocks_unix_ms=clocks_unix_ms,
        )
