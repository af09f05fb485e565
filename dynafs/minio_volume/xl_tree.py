"""Walks the folders of all drives side by side, and yields the objects on which they agree.

An object is a folder with a file xl.meta. Its folder can hold further objects, and those of its parts.
"""

import os
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from dynafs.minio_volume import xl_meta
from dynafs.minio_volume.agreement import Agreed, agreed_versions, majority_of
from dynafs.minio_volume.checksums import checksum_in
from dynafs.minio_volume.drives import ErasureSet
from dynafs.minio_volume.model import Entry, StoredVersion, Unreadable, obstacle_in, reason_of
from dynafs.minio_volume.shards import Shards
from dynafs.minio_volume.xl_meta import XL_JSON, Meta, Object, Unsupported

META_FILE = "xl.meta"
#: Stands for the slash at the end of a key.
_FOLDER_MARK = "__XLDIR__"
_PART_FILE = re.compile(r"part\.[0-9]+")


class _Drive(NamedTuple):
    set_number: int
    place: int
    root: str


class _Folder:
    """What the drives have in one folder.

    metas, problems: by drive, its xl.meta or why that cannot be read.
    subfolders: for each name, the drives that have it.
    """

    def __init__(self, path: str, drives: Iterable[_Drive], inherited: Mapping[_Drive, str]) -> None:
        """Read a folder on the drives that have it. inherited: the drives on which a folder above is unreadable."""
        self.path = path
        self.metas: dict[_Drive, Meta] = {}
        self.unlisted = dict(inherited)
        self.problems: dict[_Drive, str] = {}
        self.subfolders: dict[str, list[_Drive]] = {}
        self.files: set[str] = set()
        self.unsupported = ""
        for drive in drives:
            try:
                self._read(drive)
            except (FileNotFoundError, NotADirectoryError):
                continue
            except OSError as error:
                self.unlisted[drive] = reason_of(error)
        self.problems |= self.unlisted

    def _read(self, drive: _Drive) -> None:
        files = set()
        with os.scandir(f"{drive.root}/{self.path}") as entries:
            for entry in entries:
                if entry.is_dir():
                    self.subfolders.setdefault(entry.name, []).append(drive)
                else:
                    files.add(entry.name)
        self.files |= files
        if META_FILE in files:
            self._read_meta(drive, f"{drive.root}/{self.path}/{META_FILE}")

    def _read_meta(self, drive: _Drive, path: str) -> None:
        try:
            self.metas[drive] = xl_meta.parse(Path(path).read_bytes())
        except Unsupported as error:
            self.problems[drive] = self.unsupported = str(error)
        except Unreadable as error:
            self.problems[drive] = f"{path} is damaged: {error}"
        except OSError as error:
            self.problems[drive] = reason_of(error)


class XlTree:
    """The objects in the layouts `xl` and `xl-single`."""

    def __init__(self, sets: Sequence[ErasureSet]) -> None:
        self._sets = sets
        self._drives = [
            _Drive(number, place, str(root))
            for number, one in enumerate(sets)
            for place, root in enumerate(one)
            if root is not None
        ]

    def walk(self, top: str) -> Iterator[Entry]:
        """Yield the object at a path and all below it, always in the same order."""
        pending: list[tuple[str, list[_Drive], Mapping[_Drive, str]]] = [(top, self._drives, {})]
        while pending:
            folder = _Folder(*pending.pop())
            yield from self._entries(folder)
            versions = [one for meta in folder.metas.values() for one in meta.versions]
            of_parts = {one.folder_name for one in versions if isinstance(one, Object)} if folder.subfolders else set()
            names = sorted(folder.subfolders.keys() - of_parts, reverse=True)
            pending += [(f"{folder.path}/{name}", folder.subfolders[name], folder.unlisted) for name in names]

    def _entries(self, folder: _Folder) -> Iterator[Entry]:
        path = folder.path.removesuffix(_FOLDER_MARK) + "/" * folder.path.endswith(_FOLDER_MARK)
        if obstacle := self._obstacle(folder):
            yield Entry(path, obstacle=obstacle)
        elif versions := self._versions(folder):
            yield Entry(path, versions)
        if folder.files.isdisjoint((META_FILE, "xl.json")):
            # Parts without an xl.meta are left over from failed writes.
            strays = sorted(name for name in folder.files if not _PART_FILE.fullmatch(name))
            yield from (Entry(f"{folder.path}/{name}", is_stray=True) for name in strays)

    def _obstacle(self, folder: _Folder) -> str:
        """Return why the versions of an object are unknown: a write may be on none of the readable drives."""
        if "xl.json" in folder.files and META_FILE not in folder.files:
            return XL_JSON
        for drive, problem in folder.problems.items():
            if self._absent_count(folder, drive.set_number) >= majority_of(len(self._sets[drive.set_number])):
                return folder.unsupported or problem
        return ""

    def _absent_count(self, folder: _Folder, set_number: int) -> int:
        return self._sets[set_number].count(None) + sum(drive.set_number == set_number for drive in folder.problems)

    def _versions(self, folder: _Folder) -> list[StoredVersion]:
        found: list[tuple[tuple[int, bool, int], StoredVersion]] = []
        for number in sorted({drive.set_number for drive in folder.metas}):
            drives = {drive.place: drive for drive in folder.metas if drive.set_number == number}
            metas = {place: folder.metas[drive] for place, drive in drives.items()}
            set_size = len(self._sets[number])
            for agreed in agreed_versions(metas, self._absent_count(folder, number), set_size):
                places = {place: (f"{drives[place].root}/{folder.path}", metas[place]) for place in agreed.places}
                rank = (agreed.version.modified_ns, agreed.is_certain, len(places))
                found.append((rank, _stored_version(agreed, places, set_size)))
        # Of two versions with one id, as in two pools, the newer one has replaced the other.
        newest = {version.id: version for _, version in sorted(found, key=lambda pair: pair[0])}
        return sorted(newest.values(), key=lambda version: (version.modified_ns, version.id))


def _stored_version(agreed: Agreed, drives: Mapping[int, tuple[str, Meta]], set_size: int) -> StoredVersion:
    version = agreed.version
    doubt = "" if agreed.is_certain else f"it may be lost: only {len(drives)} of its {set_size} drives have it"
    if not isinstance(version, Object):
        return StoredVersion(version.version_id, version.modified_ns, obstacle=doubt)
    if len(version.order) != set_size:
        doubt = f"it was written to {len(version.order)} drives, but its erasure set has {set_size}"
        drives = {}
    internal = version.internal
    is_compressed = bool(internal.get("compression"))
    return StoredVersion(
        version.version_id,
        version.modified_ns,
        version.headers,
        _plain_sizes(version, internal) if is_compressed else version.stored_sizes or [],
        Shards(version, drives),
        is_compressed,
        checksum_in(internal["crc"]) if "crc" in internal else None,
        obstacle_in(internal) or doubt,
    )


def _plain_sizes(version: Object, internal: Mapping[str, bytes]) -> list[int]:
    sizes = version.plain_sizes or []
    if len(sizes) <= 1 and (total := internal.get("actual-size", b"")).isdigit():
        return [int(total[:20])]
    return [max(size, 0) for size in sizes]
