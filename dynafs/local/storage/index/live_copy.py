"""Copies an open index without RocksDB's checkpoint, which holds the interpreter lock while it syncs several files.

The copy is what a killed process would leave. RocksDB completes a table before the manifest names it, and deletes a
table or log only after the manifest has dropped it. So while the manifest stays the same, all that it needs is there.
"""

import os
import shutil
from collections.abc import Collection
from contextlib import AbstractContextManager, suppress
from pathlib import Path

from dynafs.local.storage.directory import sync_directory
from dynafs.local.storage.index.index_files import CURRENT_FILE, manifest_position, manifests
from dynafs.local.storage.index.table_format import is_complete
from dynafs.local.storage.listing import files_in


def copy_live(index: Path, target: Path, tables: Collection[str], log_lock: AbstractContextManager[object]) -> bool:
    """Make a durable copy of the index in the new directory `target`, with hard links for its tables (*.sst).

    Return False and leave nothing behind if the manifest has changed meanwhile, or the file system reports an error.
    Only the unfinished copy is ever removed.

    tables: the names of tables that are known to be complete. Any others are checked.
    log_lock: blocks writes to the write-ahead log while it is copied.
    """
    draft = target.with_name(f"{target.name}.tmp")
    try:
        draft.mkdir()
        # Synced, or after a power cut the index would look older than its copy.
        position = manifest_position(index, is_synced=True)
        for table in files_in(index, suffix=".sst"):
            with suppress(FileNotFoundError):
                if table.name in tables or is_complete(table):
                    _link_or_copy(table, draft / table.name)
        copied = [index / CURRENT_FILE, *manifests(index), *files_in(index, "OPTIONS-")]
        for file in copied:
            shutil.copyfile(file, draft / file.name)
        with log_lock:
            for log in files_in(index, suffix=".log"):
                with suppress(FileNotFoundError):
                    copied.append(shutil.copyfile(log, draft / log.name))
        if position is None or position != manifest_position(index):
            return False
        for file in copied:
            with (draft / file.name).open("rb") as opened:
                os.fsync(opened)
        sync_directory(draft)
        draft.rename(target)
    except OSError:
        return False
    finally:
        shutil.rmtree(draft, ignore_errors=True)
    sync_directory(target.parent)
    return True


def _link_or_copy(table: Path, target: Path) -> None:
    try:
        os.link(table, target)
    except PermissionError:
        # A file system without hard links, such as exFAT. RocksDB's checkpoint would fail, too.
        with shutil.copyfile(table, target).open("rb") as copy:
            os.fsync(copy)
