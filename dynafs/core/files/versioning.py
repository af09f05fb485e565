"""A bucket's versioning mode and Object Lock configuration, and which changes of them are allowed."""

from collections.abc import Mapping
from enum import StrEnum
from typing import Self

import msgspec
from msgspec.structs import replace

from dynafs.core.files.history.locks import RetentionMode as RetentionMode  # noqa: PLC0414  a re-export
from dynafs.core.files.version import Version
from dynafs.errors import BucketStateInvalid, RequestInvalid

#: Its name among the settings of a bucket.
VERSIONING = "history"
RETENTION_DAYS_MAX = 36_500
RETENTION_YEARS_MAX = 100
_DAY_MS = 86_400_000


class VersioningMode(StrEnum):
    """Whether writes keep the version that they replace. A bucket never returns to OFF."""

    OFF = "off"
    ENABLED = "enabled"
    SUSPENDED = "suspended"


class DefaultRetention(msgspec.Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    """The retention of new versions that come without one, in either days or years."""

    mode: RetentionMode
    days: int | None = None
    years: int | None = None

    def check(self) -> None:
        """Raise RequestInvalid unless there is exactly one period, and it is in range."""
        if (self.days is None) == (self.years is None):
            raise RequestInvalid("default_retention", "give either days or years")
        for field, value, limit in ("days", self.days, RETENTION_DAYS_MAX), ("years", self.years, RETENTION_YEARS_MAX):
            if value is not None and not 1 <= value <= limit:
                raise RequestInvalid(field, f"a default retention lasts from 1 to {limit} {field}")

    def until_ms(self, now_ms: int) -> int:
        """Return when the retention of a version written now ends. Years include every leap day that they may have."""
        years = self.years or 0
        return now_ms + (self.days or 365 * years + (years + 3) // 4) * _DAY_MS


class Versioning(msgspec.Struct, frozen=True, omit_defaults=True):
    """How a bucket keeps history.

    floor: a hybrid time above the stamps of all unversioned writes.
    enabled_ms: when the mode last became ENABLED.
    is_opted_out: whether a client has suspended versioning before it was ever enabled. That is reported to clients but
        changes nothing else, so that deletes in such a bucket leave no markers.
    switch_id: set while a change of this configuration is in progress, during which commits wait.
    """

    mode: VersioningMode = VersioningMode.OFF
    object_lock: bool = False
    default_retention: DefaultRetention | None = None
    floor: int = 0
    enabled_ms: int = 0
    is_opted_out: bool = False
    switch_id: str = ""

    @property
    def is_versioned(self) -> bool:
        """Whether versioning was ever enabled."""
        return self.mode is not VersioningMode.OFF

    def needs_history(self, draft: Version) -> bool:
        """Return whether a write must be versioned: the bucket is, or the draft carries an Object Lock."""
        return self.mode is not VersioningMode.OFF or draft.history is not None

    @property
    def is_enabled(self) -> bool:
        """Whether every write creates a version."""
        return self.mode is VersioningMode.ENABLED

    @property
    def status(self) -> VersioningMode:
        """The mode as clients see it."""
        return VersioningMode.SUSPENDED if self.is_opted_out else self.mode

    @property
    def setting(self) -> str:
        """This value as it is stored; empty for the default."""
        return "" if self == UNVERSIONED else msgspec.json.encode(self).decode()

    def with_mode(self, mode: VersioningMode) -> Self:
        """Return the configuration in another mode. Raises BucketStateInvalid."""
        if mode is VersioningMode.ENABLED:
            return replace(self, mode=mode, is_opted_out=False)
        if not self.is_versioned:
            return replace(self, is_opted_out=mode is VersioningMode.SUSPENDED)
        if self.object_lock:
            raise BucketStateInvalid("versioning must stay enabled in a bucket with Object Lock")
        if mode is VersioningMode.OFF:
            raise BucketStateInvalid("versioning cannot be turned off once it was enabled; suspend it instead")
        return replace(self, mode=mode)

    def with_lock(self, default_retention: DefaultRetention | None) -> Self:
        """Return the configuration with Object Lock on. Raises BucketStateInvalid, RequestInvalid."""
        if default_retention is not None:
            default_retention.check()
        if not self.is_enabled:
            raise BucketStateInvalid("Object Lock needs versioning; enable that first")
        return replace(self, object_lock=True, default_retention=default_retention)


UNVERSIONED = Versioning()
_decoder = msgspec.json.Decoder(Versioning)


def versioning_of(settings: Mapping[str, str]) -> Versioning:
    """Return the configuration in a bucket's settings, which are the metadata of its record."""
    return _decoder.decode(settings[VERSIONING]) if VERSIONING in settings else UNVERSIONED
