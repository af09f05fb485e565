"""Sorted table files for RocksDB: written once, and linked into the index of every node that has these rows."""

import errno
import os
import shutil
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from rocksdict import IngestExternalFileOptions, Rdict, SstFileWriter

from dynafs.config import StorageSettings
from dynafs.local.storage.index.rocks_options import index_options

#: As large as the tables that compaction writes.
TABLE_SIZE_BYTES = 64 << 20
#: A disk on which RocksDB has its usual settings.
DISK_BYTES = 1 << 40


def _options() -> tuple[Any, dict[str, Any]]:
    settings = StorageSettings()
    return index_options(settings.cache_size_bytes, settings.write_buffer_size_bytes, DISK_BYTES)


class Tables:
    """The rows of one family, in files with the filters and the compression of a node's own."""

    def __init__(self, folder: Path, family: str) -> None:
        folder.mkdir(exist_ok=True)
        self._folder, self.family = folder, family
        self._options = _options()[1][family]
        self._writer: SstFileWriter | None = None
        self.paths: list[Path] = []

    def extend(self, rows: Iterable[tuple[bytes, bytes]]) -> None:
        """Add rows. Keys must ascend, also from call to call."""
        for key, value in rows:
            writer = self._writer or self._begin()
            writer[key] = value
            if writer.file_size() >= TABLE_SIZE_BYTES:
                self.finish()

    def _begin(self) -> SstFileWriter:
        self.paths.append(self._folder / f"{self.family}-{len(self.paths)}.sst")
        self._writer = SstFileWriter(self._options)
        self._writer.open(str(self.paths[-1]))
        return self._writer

    def finish(self) -> None:
        """Complete the current file."""
        if self._writer is not None:
            self._writer.finish()
            self._writer = None


def link_or_copy(source: Path, target: Path) -> None:
    """Give a file a second name, or copy it if that is on another file system."""
    try:
        os.link(source, target)
    except OSError as error:
        if error.errno != errno.EXDEV:
            raise
        shutil.copyfile(source, target)


def ingest(index: Path, all_tables: Iterable[Tables]) -> None:
    """Make tables the last level of a closed index, where compaction would have put their rows."""
    options, families = _options()
    database = Rdict(str(index), options, column_families=families)
    try:
        for tables in all_tables:
            tables.finish()
            if tables.paths:
                _ingest(database, tables, families[tables.family], index.parent)
    finally:
        database.close()


def remove_row(index: Path, family: str, key: bytes) -> None:
    """Remove a row from a closed index."""
    options, families = _options()
    database = Rdict(str(index), options, column_families=families)
    try:
        database.get_column_family(family).delete(key)
    finally:
        database.close()


def _ingest(database: Rdict, tables: Tables, options: Any, scratch: Path) -> None:
    # Tables that overlap present rows would go to the first level, and the node would begin by compacting them.
    present = list(database.get_column_family(tables.family).items())
    database.drop_column_family(tables.family)
    family = database.create_column_family(tables.family, options)
    links = [scratch / path.name for path in tables.paths]
    for path, link in zip(tables.paths, links, strict=True):
        link_or_copy(path, link)
    moving = IngestExternalFileOptions()
    moving.set_move_files(True)
    family.ingest_external_file(list(map(str, links)), moving)
    for key, value in present:
        family[key] = value
    family.flush()
