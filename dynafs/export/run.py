"""One export from start to end: which records become which files."""

import errno
import os
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from itertools import chain, groupby
from pathlib import Path

import msgspec

from dynafs.errors import DynafsError
from dynafs.export.coverage import check_coverage
from dynafs.export.merged import MergedSources
from dynafs.export.report import Entry
from dynafs.export.source import Source
from dynafs.export.target import REPORT_FILE, Target
from dynafs.files import FileName, Record, Version
from dynafs.files.name import SYSTEM_BUCKETS


def export_files(directories: Sequence[Path], to: Path, copies: int = 1) -> Iterator[Entry]:
    """Export all files, and yield each line of the report as it is written. Raises StoreRefused, OSError.

    copies: cluster.n, for directories that do not record their ring.
    """
    with ExitStack() as stack:
        sources = [Source(path, stack, index_homes=directories) for path in directories]
        paired = {one.index_home for one in sources if one.index_home != one.path}
        sources = [one for one in sources if one.path not in paired]
        salvaged = [
            Source(one.path, stack, is_salvage=True, index_homes=directories) for one in sources if one.needs_salvage()
        ]
        export = _Export(MergedSources([*sources, *salvaged]), Target(to, [*directories, *paired]))
        report = stack.enter_context((to / REPORT_FILE).open("xb"))
        for entry in chain(export.run(), check_coverage(sources, copies), [Entry("finished")]):
            report.write(msgspec.json.encode(entry) + b"\n")
            yield entry
        report.flush()
        os.fsync(report.fileno())


class _Export:
    def __init__(self, merged: MergedSources, target: Target) -> None:
        self._merged, self._target = merged, target

    def run(self) -> Iterator[Entry]:
        for bucket, records in groupby(self._merged.records(), key=lambda one: one[0].bucket):
            if not bucket:
                for name, record in records:
                    if record is not None and record.files:
                        self._target.make_folder(name.path)
            elif bucket not in SYSTEM_BUCKETS:
                state = self._merged.newest(FileName("", bucket))
                for name, record in records:
                    yield from self._export_record(name, record, state)

    def _export_record(self, name: FileName, record: Record | None, bucket: Version | None) -> Iterator[Entry]:
        if record is None:
            yield Entry("incomplete", str(name), "every copy of its record is damaged")
            return
        for number, version in enumerate(record.files):
            # A file that is newer than the deletion belongs to a new bucket, whose record is in another directory.
            if bucket is not None and not bucket.is_file and version.stamp < bucket.stamp:
                yield Entry("skipped", str(name), "its bucket was deleted")
            else:
                yield self._export_version(name, version, is_sibling=number > 0)

    def _export_version(self, name: FileName, version: Version, *, is_sibling: bool) -> Entry:
        is_marker = name.path.endswith("/") and not version.size_bytes
        if is_marker and not self._target.make_folder(str(name)[:-1]):
            return Entry("exported", str(name), file=str(name))
        obstacle = "an older sibling" if is_sibling else "also a folder" if self._merged.is_folder(name) else ""
        try:
            file, obstacle = self._target.write(name, self._merged.contents(version), version.modified_ms, obstacle)
        except DynafsError as error:
            return Entry("incomplete", str(name), error.message)
        except OSError as error:
            if error.errno != errno.EFBIG:
                raise
            return Entry("incomplete", str(name), "too large for the target's file system")
        return Entry(
            "renamed" if obstacle else "exported", str(name), obstacle, file, version.size_bytes, version.content_type,
            version.metadata,
        )  # fmt: skip
