"""One walk of a volume: what it becomes, what must be refused, how large it is, and its fingerprint."""

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

from dynafs.api.sizes import human_size
from dynafs.cli.minio.importing.buckets import UNKNOWN_BUCKET, BucketPlan, plan_bucket
from dynafs.cli.minio.importing.fingerprints import Fingerprint, comparable
from dynafs.cli.minio.importing.report import ImportRefused, Report
from dynafs.cli.minio.importing.server_plan import Root, ServerPlan, users_as_in_1_1_0
from dynafs.cli.minio.importing.state import ImportState
from dynafs.cli.minio.importing.versions import PlannedVersion, plan_versions, subject_of
from dynafs.core.files import FileName
from dynafs.errors import NameInvalid
from dynafs.errors.counts import counted
from dynafs.minio_volume import Entry, StoredVersion, Unreadable, Volume
from dynafs.minio_volume.model import NULL_ID
from dynafs.minio_volume.settings import BucketSettings, bucket_settings

#: That of a volume without objects, settings and users.
EMPTY_FINGERPRINT = Fingerprint().text
_ALWAYS_NOTED = {
    "going back": "MinIO still runs on this volume, but does not see what dynafs has written or deleted",
    "keys that begin with a slash": "MinIO has stored /a as a. dynafs keeps the slash, so remove it in the client",
    "other differences": "see reference/minio.md in the manual",
}


class PlannedObject(NamedTuple):
    """An object with its versions, oldest first."""

    name: FileName
    versions: list[PlannedVersion]


class Survey:
    """Reads a volume's settings and users at once, and its objects during `objects`. The totals grow meanwhile."""

    def __init__(self, drives: Sequence[Path], root: Root, report: Report) -> None:
        """Raise ImportRefused if the drives are no volume."""
        try:
            self._volume = Volume(drives)
            names = self._volume.buckets()
        except Unreadable as error:
            raise ImportRefused(f"MinIO's volume cannot be read: {error}") from None
        self.unusable_drives = self._volume.layout.unusable
        #: for each bucket, when it got its first version with an id, and its last null version
        self._first_ids_ms: dict[str, int] = {}
        self._last_nulls_ms: dict[str, int] = {}
        self._report = report
        self._fingerprint = Fingerprint()
        self._with_users = Fingerprint()
        if users := users_as_in_1_1_0(self._volume):
            self._with_users.add(users)
        self.version_count = self.size_bytes = self.stray_count = 0
        self._check_server()
        self.server = ServerPlan(self._volume, root, report)
        self.keys = self.server.keys
        self.buckets = {name: self._plan_bucket(name) for name in names}

    @property
    def fingerprint(self) -> str:
        """A digest of what clients see in the volume. A start of MinIO, or the loss of a drive, does not change it."""
        return self._fingerprint.text

    def changes_since(self, state: ImportState) -> str:
        """After the walk, return a fingerprint of what differs from the imported volume; empty if nothing does."""
        if state.server is None:
            return "" if self._with_users.text == state.fingerprint else self._with_users.text
        of_server = self.server.changes_since(state.server)
        if self.fingerprint == state.fingerprint and not of_server:
            return ""
        both = Fingerprint()
        both.add(self.fingerprint, of_server)
        return both.text

    @property
    def summary(self) -> str:
        """What can be imported, in words."""
        versions = f"{counted(self.version_count, 'version')} of {human_size(self.size_bytes)}"
        return f"{counted(len(self.buckets), 'bucket')}, {versions}, {counted(len(self.keys), 'access key')}"

    @property
    def versioned_since_ms(self) -> dict[str, int]:
        """For each bucket with version ids, the time from which on its versioning is known to have been enabled."""
        return {name: max(first, self._last_nulls_ms.get(name, 0) + 1) for name, first in self._first_ids_ms.items()}

    def objects(self) -> Iterator[PlannedObject | None]:
        """Yield each object, and None for whatever else the walk meets, so that a caller can always pause."""
        for bucket, plan in self.buckets.items():
            for entry in self._volume.entries(bucket):
                yield self._plan_object(entry, plan)

    def _check_server(self) -> None:
        volume = self._volume
        report = self._report
        for subject, text in _ALWAYS_NOTED.items():
            report.note(subject, text)
        for reason in self.unusable_drives.values():
            report.note("a drive is left out", reason)
        for gap in volume.gaps():
            report.refuse("the objects on missing drives", f"{gap}; name all drives of the server")
        if volume.has_uploads():
            report.note("incomplete multipart uploads", "they are not carried; clients must begin them again")

    def _plan_bucket(self, name: str) -> BucketPlan:
        try:
            settings = bucket_settings(self._volume, name)
        except Unreadable as error:
            self._report.refuse(f"the settings of bucket {name}", str(error))
            return UNKNOWN_BUCKET
        # A bucket without settings counts only with its objects: MinIO takes any folder for one.
        if documents := [one for field in BucketSettings.__struct_fields__[1:] if (one := getattr(settings, field))]:
            self._add_to_fingerprints(name, [*map(comparable, documents)])
        return plan_bucket(name, settings, self._report)

    def _plan_object(self, entry: Entry, bucket: BucketPlan) -> PlannedObject | None:
        report = self._report
        if entry.is_stray:
            report.note(entry.path, "this file is no object of MinIO, and is not carried")
            self.stray_count += 1
            return None
        self._add_to_fingerprints(
            entry.path.encode(errors="surrogateescape"),
            [(one.id, one.modified_ns, one.size_bytes, one.headers) for one in entry.versions],
        )
        try:
            name = FileName.parse(*entry.path.partition("/")[::2])
        except NameInvalid as error:
            report.refuse(entry.path, entry.obstacle or error.message)
            return None
        if entry.obstacle:
            report.refuse(entry.path, entry.obstacle)
            return None
        versions = list(plan_versions(name, entry.versions, bucket))
        for one in versions:
            if one.obstacle:
                report.refuse(subject_of(name, one.source), one.obstacle)
                continue
            if not one.source.has_digest:
                report.note(str(name), "it has no checksum, so it is copied without verification")
            self._count(name.bucket, one.source)
        return PlannedObject(name, versions)

    def _add_to_fingerprints(self, *values: object) -> None:
        self._fingerprint.add(*values)
        self._with_users.add(*values)

    def _count(self, bucket: str, source: StoredVersion) -> None:
        self.version_count += 1
        self.size_bytes += source.size_bytes
        times, pick = (self._last_nulls_ms, max) if source.id == NULL_ID else (self._first_ids_ms, min)
        time_ms = max(source.modified_ns // 1_000_000, 1)
        times[bucket] = pick(times.get(bucket, time_ms), time_ms)
