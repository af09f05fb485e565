"""Keeps RocksDB from destroying an index of which some files are missing, or have just been put back.

Problem: RocksDB opens an index without its logs, or with a truncated manifest, and deletes the tables that it no longer
knows. When the missing files return, it takes them for obsolete, and deletes them too.

Rule: each start first links the index's files into a second folder. If the index turns out to lack confirmed writes,
that folder stays, with a note of the position that it should have had. Files that return to `index/` are linked there
as well. If they complete the held index, it becomes the live one again.

Alternatives: a node that refused to start could not resync by itself after a real loss.
"""

import mmap
import os
import shutil
from contextlib import closing, suppress
from pathlib import Path

import msgspec

from dynafs.config.path_checks import exists
from dynafs.observe.events import get_logger
from dynafs.ports.progress import Position
from dynafs.storage.directory import ASIDE_PREFIX, new_aside, sync_directory, write_durably
from dynafs.storage.index.index_files import CURRENT_FILE, current_manifest, current_naming, data_files, manifests
from dynafs.storage.index.read_only_index import ReadOnlyIndex
from dynafs.storage.index_asides import bring_back, contains_position
from dynafs.storage.listing import files_in
from dynafs.storage.position_file import UNREACHABLE_COMMITS
from dynafs.storage.progress import run_key

log = get_logger()

HELD_INDEX = ASIDE_PREFIX + "held"
#: Beside a held index: the position that it lacks, and an empty mark that files have returned to it.
_LACKED_FILE = "lacks.json"
_RETURNED_FILE = "returned"


def hold_index(home: Path) -> None:
    """Link the files of the index in a directory, before RocksDB opens it."""
    index = home / "index"
    held = home / HELD_INDEX / index.name
    with suppress(OSError):
        files = [*data_files(index), *manifests(index)]
        if any(_is_other_file(held / file.name, file) for file in files):
            # A start has failed, and files were exchanged since. Either set may be the good one.
            _keep_held(home)
        for file in files:
            held.mkdir(mode=0o700, parents=True, exist_ok=True)
            with suppress(FileExistsError):
                os.link(file, held / file.name)


def release_index(home: Path, lacked: Position | None) -> None:
    """Delete the held links if the opened index has all confirmed writes, else keep them.

    lacked: the confirmed position that the index has not reached, if any.
    """
    held = home / HELD_INDEX
    with suppress(OSError):
        if lacked is None:
            shutil.rmtree(held)
        elif exists(held):
            write_durably(_keep_held(home) / _LACKED_FILE, msgspec.json.encode(lacked))


def hold_returned_files(home: Path) -> None:
    """Link the files that were put back into the live index to the held index that lacks them.

    Call it before RocksDB opens or closes the live index. Raises OSError.
    """
    for aside, lacked in _incomplete_indexes(home).items():
        held = aside / "index"
        for file in _files_of_run(home / "index", held, lacked.run):
            link = held / file.name
            if _is_other_file(link, file):
                link.rename(link.with_name(f"replaced-{link.stat().st_ino}"))
            if not exists(link):
                (aside / _RETURNED_FILE).touch(0o600)
                os.link(file, link)
                sync_directory(held)
                sync_directory(aside)


def restore_held_index(home: Path) -> None:
    """Go back to a held index whose missing files have returned. The live one must be closed. Raises OSError."""
    hold_returned_files(home)
    for aside, lacked in _incomplete_indexes(home).items():
        if not exists(aside / _RETURNED_FILE):
            continue
        if contains_position(home / "index", lacked):
            # The whole index was put back.
            (aside / _LACKED_FILE).unlink()
        elif manifest := _complete_manifest(aside / "index", lacked):
            write_durably(aside / "index" / CURRENT_FILE, current_naming(manifest))
            bring_back(aside)
            shutil.rmtree(aside)
            return
        (aside / _RETURNED_FILE).unlink()


def _keep_held(home: Path) -> Path:
    aside = (home / HELD_INDEX).rename(new_aside(home))
    sync_directory(home)
    log.warning("store.set_aside", path=str(aside))
    return aside


def _is_other_file(link: Path, file: Path) -> bool:
    return exists(link) and not link.samefile(file)


def _incomplete_indexes(home: Path) -> dict[Path, Position]:
    """Return {folder of a held index: the position that it lacks}, the oldest first."""
    found = {}
    for aside in sorted(files_in(home, ASIDE_PREFIX)):
        with suppress(OSError, UnicodeDecodeError, msgspec.DecodeError):
            if exists(aside / "index"):
                found[aside] = msgspec.json.decode((aside / _LACKED_FILE).read_bytes(), type=Position)
    return found


def _files_of_run(index: Path, held: Path, run: str) -> list[Path]:
    """Return the logs and manifests in the live index that are those of a held one, whose last run is given."""
    # Every batch of records names its run, and no log outlives its run.
    logs = [one for one in files_in(index, suffix=".log") if _contains(one, run_key(run))]
    current = current_manifest(index)
    former = [one for one in manifests(index) if one != current and exists(held / one.name)]
    return [*logs, *former]


def _contains(path: Path, wanted: bytes) -> bool:
    # An empty file cannot be mapped, and a running index may delete a log.
    with (
        suppress(ValueError, FileNotFoundError),
        path.open("rb") as file,
        mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as contents,
    ):
        return contents.find(wanted) >= 0
    return False


def _complete_manifest(held: Path, lacked: Position) -> Path | None:
    """Return the manifest of a held index if that no longer lacks confirmed writes, else None."""
    # After a truncated manifest, only the run of the position is known.
    wanted = Position(lacked.run, 1) if lacked.commits == UNREACHABLE_COMMITS else lacked
    if not contains_position(held, wanted):
        return None
    with closing(ReadOnlyIndex(held)) as index:
        return index.manifest
