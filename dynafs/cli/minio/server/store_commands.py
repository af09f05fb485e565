"""`dynafs minio report` and `dynafs minio set-aside`. They raise StoreRefused and OSError."""

import os
import shlex
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from pathlib import Path

from dynafs.cli.terminal import out
from dynafs.config.imported_store import STORE_FOLDER, is_imported, store_in
from dynafs.errors import StoreRefused
from dynafs.from_minio.importing.report import REPORT_FILE
from dynafs.from_minio.importing.state import read_state
from dynafs.from_minio.importing.turns import take_turn_to_import
from dynafs.from_minio.volume.drives import expanded
from dynafs.local.storage.directory import make_durably, sync_directory


def drives_in(words: Sequence[str]) -> list[Path]:
    """Return the drives that some words of MinIO's command line stand for."""
    return list(dict.fromkeys(Path(name).absolute() for word in words for name in expanded(word)))


def report_lines(stores: Sequence[Path]) -> Iterator[str]:
    """Yield the report of the last pass. That of a refused pass is only on the drive which it was given first."""
    state = read_state(stores)
    others = [drive / STORE_FOLDER for drive in state.paths] if state and state.is_in_place else []
    # The state may have the paths of a container, at which its host has another volume.
    known = [*stores, *others] if stores[0].absolute() in others else stores
    if not (reports := [store / REPORT_FILE for store in known if os.path.lexists(store / REPORT_FILE)]):
        raise StoreRefused("these drives have no report of an import; if there are more, name them all")
    with max(reports, key=lambda path: path.stat().st_mtime_ns).open(encoding="utf-8", errors="replace") as file:
        yield from (line.removesuffix("\n") for line in file)


def show_report(drives: Sequence[Path]) -> None:
    """Print the report of the last pass."""
    for line in report_lines([*map(store_in, drives)]):
        out.say(line)


def set_aside(drives: Sequence[Path]) -> None:
    """Move the store into a new folder of each drive. That then stands for a drive without MinIO's files."""
    stores = [drive / STORE_FOLDER for drive in drives if is_imported(drive / STORE_FOLDER)]
    if (state := read_state(stores)) is None:
        raise StoreRefused(f"{' '.join(map(str, drives))} has no store that was imported from MinIO in place")
    if state.is_removing or state.removing:
        raise StoreRefused("the removal of MinIO's files has begun, so no import could replace the store")
    others = [drive for drive in state.paths if drive not in drives and is_imported(drive / STORE_FOLDER)]
    # An unused store may go without a drive that MinIO has given up.
    if state.has_served and others and not set(drives).isdisjoint(state.paths):
        raise StoreRefused(f"the store also has a part on {' '.join(map(str, others))}; name all its drives")
    if not take_turn_to_import(stores, lambda: out.say("waiting for `dynafs minio import` to end")):
        raise StoreRefused("dynafs is running on these drives; stop it first")
    name = f".aside-dynafs-{datetime.now(UTC):%Y%m%dT%H%M%S}"
    folders = [store.with_name(name) for store in stores]
    for store, folder in zip(stores, folders, strict=True):
        make_durably(folder)
        store.rename(folder / STORE_FOLDER)
        sync_directory(folder)
        sync_directory(store.parent)
    paths = shlex.join(map(str, folders))
    out.say(f"the store is now in {paths}; the next start imports MinIO's volume afresh")
    if state.has_served:
        out.say(f"to serve it from there, run `dynafs minio server {paths}`")
    out.say(f"to get its objects out, run `dynafs storage export {paths} --to FOLDER`")
    out.say("it keeps its space until you permanently delete it")
