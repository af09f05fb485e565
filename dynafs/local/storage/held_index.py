"""Keeps RocksDB from destroying an index of which some files are missing, or have just been put back.

RocksDB opens an index even without its write-ahead logs (*.log), or with a truncated manifest (its list of table
files), and deletes the tables that it no longer knows. If the missing files are put back later, it takes them for
obsolete and deletes them too. Refusing to start is no solution: after a real loss, the node must resync by itself.

So the files are preserved by hard links in a second folder, the "held" index. Suppose that an operator copies a data
directory, and forgets the logs:

- `hold_index` makes the links before RocksDB opens `index/`, the live index. Every start does this.
- `release_index` would normally delete the links. Here the index lacks the last confirmed commit, so the folder is
  kept, as `aside-...-lacks-RUN-COMMITS`.
- The operator copies the logs into `index/`. `hold_returned_files` links them into the held index too.
- At the next start, `restore_held_index` finds the held index complete, and makes it the live one.

The folder's name shows its state:

- `aside-held` is temporary, and is deleted once the index has opened with all confirmed writes. If a start is refused
  or killed before that, the next one decides whether the folder must wait.
- `aside-TIME-ID-lacks-RUN-COMMITS` is waiting for missing files. A file `returned` in it says that some have come, so
  the next start checks whether it is complete. Accepting the loss ends the wait (`end_waits`).
- `aside-TIME-ID` waits for nothing, and is only kept for the operator.

A position names a commit by its run (one opening of the store) and its number in that run (`progress`). `home` is the
directory that contains `index/`.
"""

import mmap
import os
import re
import shutil
import time
from contextlib import closing, suppress
from pathlib import Path

from dynafs.config.path_checks import exists
from dynafs.errors import StoreRefused
from dynafs.local.observe.events import get_logger
from dynafs.local.ports.progress import Position
from dynafs.local.storage.directory import ASIDE_PREFIX, sync_directory, write_durably
from dynafs.local.storage.index.index_files import CURRENT_FILE, current_manifest, current_naming, data_files, manifests
from dynafs.local.storage.index.read_only_index import ReadOnlyIndex, confirmed_position
from dynafs.local.storage.index_asides import bring_back, contains_position
from dynafs.local.storage.listing import files_in
from dynafs.local.storage.position_file import UNREACHABLE_COMMITS
from dynafs.local.storage.progress import run_key

log = get_logger()

HELD_INDEX = ASIDE_PREFIX + "held"
#: The position is part of the folder's name, because a full disk may allow nothing but a rename.
_LACKING = re.compile(r".*-lacks-([0-9a-f]+)-([0-9]+)")
#: Beside a held index: an empty mark that files have returned to it.
_RETURNED_FILE = "returned"
#: In the live index: an empty mark from `hold_index` until `release_index`. If a start ends between them, RocksDB may
#: have applied logs that nothing has accepted, such as another node's. The right logs would not remove their rows.
#: The confirmed run follows, so that the mark is void once an earlier release, which ignores it, has used the index.
_OPENING_PREFIX = "OPENING-"


def hold_index(home: Path, confirmed: Position | None) -> None:
    """Link the files of the index in a directory, before RocksDB opens it.

    Raises StoreRefused if that fails while the logs with a confirmed position are missing: they could never return.
    """
    index = home / "index"
    try:
        _link_files(index, home / HELD_INDEX / index.name)
    except OSError as error:
        if confirmed and not files_in(index, suffix=".log") and not contains_position(index, confirmed):
            raise StoreRefused(
                f"{index} lacks its *.log files, which have confirmed writes, and cannot be preserved as it is "
                f"({error.strerror}); put them back. If they are lost, save the objects with `dynafs storage export`, "
                f"and empty {index}"
            ) from error
    with suppress(OSError):
        if confirmed and manifests(index):
            # RocksDB syncs the directory before it deletes a log.
            _opening_mark(home, confirmed).touch(0o600)


def _link_files(index: Path, held: Path) -> None:
    """Hard-link the tables, logs and manifests of an index into the folder `held`."""
    files = [*data_files(index), *manifests(index)]
    if any(_is_other_file(held / file.name, file) for file in files):
        # A start has failed, and files were exchanged since. Either set may be the good one.
        _keep(held.parent)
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
        if lacked is not None and files_in(held / "index"):
            _keep(held, lacked)
        else:
            shutil.rmtree(held)
    with suppress(OSError):
        for mark in files_in(home / "index", _OPENING_PREFIX):
            mark.unlink()


def hold_returned_files(home: Path) -> None:
    """Link the files that were put back into the live index to the held index that lacks them.

    Call it before RocksDB opens or closes the live index. Raises OSError.
    """
    for aside, lacked in _incomplete_indexes(home).items():
        held = aside / "index"
        logs = _logs_of_run(home / "index", lacked.run)
        if logs and not _logs_of_run(held, lacked.run):
            # The missing logs are back. Any logs that the held index has so far do not name that run.
            for other_log in files_in(held, suffix=".log"):
                _take_out(other_log)
        for file in (*logs, *_returned_manifests(home / "index", held)):
            link = held / file.name
            if _is_other_file(link, file):
                # The held index has another file of this name, such as a truncated manifest. The returned file replaces
                # it.
                _take_out(link)
            if not exists(link):
                (aside / _RETURNED_FILE).touch(0o600)
                os.link(file, link)
                sync_directory(held)
                sync_directory(aside)


def restore_held_index(home: Path, data: Path) -> None:
    """Go back to a held index whose missing files have returned. The live one must be closed. Raises OSError.

    The live index is set aside, not deleted. The held index's folder is deleted once the index has moved out of it,
    which requires that it would open with the position that it lacked.

    data: the data directory, which has the confirmed position.
    """
    confirmed = confirmed_position(data, home / "index")
    is_start_unfinished = confirmed is not None and exists(_opening_mark(home, confirmed))
    if confirmed and is_start_unfinished:
        # The check needs a temporary directory, which a full disk must not make a condition of the start.
        with suppress(OSError):
            _keep_from_unfinished_start(home, confirmed)
    hold_returned_files(home)
    for aside, lacked in _incomplete_indexes(home).items():
        if not exists(aside / _RETURNED_FILE):
            continue
        if not is_start_unfinished and contains_position(home / "index", lacked):
            # The whole index was put back, so end the wait: rename the folder without its "-lacks-" suffix.
            _keep(aside)
        elif manifest := _complete_manifest(aside / "index", lacked):
            _end_other_waits(aside, lacked)
            write_durably(aside / "index" / CURRENT_FILE, current_naming(manifest))
            bring_back(aside)
            shutil.rmtree(aside)
            return
        else:
            # It is still incomplete. Do not open it again until more files have returned.
            (aside / _RETURNED_FILE).unlink()


def end_waits(home: Path) -> None:
    """Keep every held index from displacing the live one later. Their files stay for an export. Raises OSError."""
    hold_returned_files(home)
    for aside in _incomplete_indexes(home):
        _keep(aside)


def _end_other_waits(chosen: Path, lacked: Position) -> None:
    """Keep the other indexes that wait for a position from displacing the chosen one at a later start."""
    for aside, position in _incomplete_indexes(chosen.parent).items():
        if aside != chosen and position == lacked:
            _keep(aside)


def _opening_mark(home: Path, confirmed: Position) -> Path:
    return home / "index" / (_OPENING_PREFIX + confirmed.run)


def _keep_from_unfinished_start(home: Path, confirmed: Position) -> None:
    """Let the index that the last start held wait for its missing files, if RocksDB has changed the live one."""
    held = home / HELD_INDEX / "index"
    # Only the first start of a restart loop has held the index as it was.
    if not manifests(held) or confirmed in _incomplete_indexes(home).values():
        return
    # RocksDB writes a new manifest whenever it opens an index.
    manifest = current_manifest(home / "index")
    was_opened = manifest is not None and not exists(held / manifest.name)
    if was_opened and not contains_position(held, confirmed):
        _keep(held.parent, confirmed)


def _keep(folder: Path, lacked: Position | None = None) -> None:
    """Give the folder of a held index a permanent, unique name, so that no later start deletes it.

    lacked: the position for whose files it is to wait. Without one, it waits for nothing.
    """
    suffix = "" if lacked is None else f"-lacks-{lacked.run}-{lacked.commits}"
    # One start may keep two folders within a second, and their names must sort by age.
    seconds, nanoseconds = divmod(time.time_ns(), 10**9)
    aside = folder.rename(folder.with_name(f"{ASIDE_PREFIX}{seconds}-{nanoseconds:08x}{suffix}"))
    sync_directory(aside.parent)
    log.warning("store.set_aside", path=str(aside))


def _take_out(file: Path) -> None:
    """Give a file of a held index a name that RocksDB ignores."""
    file.rename(file.with_name(f"replaced-{file.stat().st_ino}"))


def _is_other_file(link: Path, file: Path) -> bool:
    return exists(link) and not link.samefile(file)


def _incomplete_indexes(home: Path) -> dict[Path, Position]:
    """Return {folder of a held index: the position that it lacks}, the oldest first."""
    lacked_by_folder = {}
    for aside in sorted(files_in(home, ASIDE_PREFIX)):
        if (match := _LACKING.fullmatch(aside.name)) and exists(aside / "index"):
            lacked_by_folder[aside] = Position(match[1], int(match[2]))
    return lacked_by_folder


def _logs_of_run(index: Path, run: str) -> list[Path]:
    """Return the logs that a run has written. Every batch of records names its run, and no log outlives its run."""
    logs = files_in(index, suffix=".log")
    of_run = [path for path in logs if _contains(path, run_key(run))]
    if not of_run:
        return []
    # A log with nothing but chunk entries names no run, but RocksDB would stop at the gap that it leaves.
    last = max(of_run)
    # `run_key("")` is the prefix of every run's key, so it matches a log that names any run.
    earlier = [path for path in logs if path < last and not _contains(path, run_key(""))]
    return [*earlier, *of_run]


def _returned_manifests(index: Path, held: Path) -> list[Path]:
    """Return the manifests in the live index that it does not use, and whose names the held index has."""
    current = current_manifest(index)
    return [manifest for manifest in manifests(index) if manifest != current and exists(held / manifest.name)]


def _contains(path: Path, wanted: bytes) -> bool:
    """Return whether a file contains these bytes."""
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
    # After a truncated manifest, only the run of the position is known, so require its first commit.
    wanted = Position(lacked.run, 1) if lacked.commits == UNREACHABLE_COMMITS else lacked
    with closing(ReadOnlyIndex(held)) as index:
        return index.manifest if index.would_open_with(wanted) else None
