"""Slips with mounts, folders and files. They come from a walk of the prepared store, so a new file gets them too."""

import os
import re
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path

from tools.stress.accidents import disks
from tools.stress.accidents.layouts import DATA, ETC, SITE, SSD, Host
from tools.stress.accidents.preparation import Store
from tools.stress.accidents.sandbox import unmount
from tools.stress.accidents.slip import Slip

KINDS = ("missing", "empty", "unreadable", "old", "swapped")
#: Files that differ only in a number slip together, as under a wildcard: `index/N.log` stands for all logs.
NUMBER = re.compile(r"\b[0-9][0-9a-f]*\b")
#: RocksDB writes these for people, and never reads them.
DIAGNOSTICS = ("/LOG", "/LOG.old.N")


def file_slips(store: Store) -> Iterator[Slip]:
    for role in (DATA, SSD, ETC):
        tops = [store.image / disk for disk in store.layout.disks(role)]
        if tops:
            yield from (MountSlip(store, role, kind) for kind in KINDS)
        names = {_name_of(path, top) for top in tops for path in top.rglob("*") if not path.is_socket()}
        # A checkpoint is never changed in place, so it slips as a whole.
        names = {name for name in names if not name.startswith("checkpoints/")}
        targets = [f"{role}/{name}" for name in sorted(names) if not name.endswith(DIAGNOSTICS)]
        yield from (FileSlip(store, target, kind) for target in targets for kind in KINDS)


class DiskSlip(Slip):
    """The target is the role of some disks, or a path below that."""

    @property
    def _disks(self) -> list[str]:
        return self.store.layout.disks(self.target.partition("/")[0])

    @property
    def place_count(self) -> int:
        return len(self._disks)

    def has_effect(self, places: Sequence[int]) -> bool:
        return any(map(self._has_effect_at, places))

    def _has_effect_at(self, place: int) -> bool:
        present = self._read(self.store.image / self._disks[place])
        if source := self._source(place):
            other = self._read(source)
            return bool(other) and other != present
        if self.kind == "empty":
            return any(contents != b"" for tree in present.values() for contents in tree.values())
        return bool(present)

    def _source(self, place: int) -> Path | None:
        """Return the image from which the wrong contents come, if any."""
        sources = {
            "old": self.store.old_image / self._disks[place],
            "swapped": self.store.image / self._disks[self.neighbour_of(place)],
        }
        return sources.get(self.kind)

    def _paths_in(self, top: Path) -> list[Path]:
        name = self.target.partition("/")[2]
        return [path for path in top.glob(name.replace("N", "*")) if _name_of(path, top) == name] if name else [top]

    def _read(self, top: Path) -> dict[Path, dict[Path, bytes | None]]:
        return {path.relative_to(top): disks.read_tree(path) for path in self._paths_in(top)}


class MountSlip(DiskSlip):
    """A whole disk. "empty" leaves its mount point, "missing" not even that, and "old" mounts a snapshot."""

    def hidden_disks(self, places: Sequence[int]) -> set[str]:
        return set() if self.kind == "swapped" else {self._disks[place] for place in places}

    @contextmanager
    def made(self, _hosts: list[Host], places: Sequence[int]) -> Iterator[None]:
        if self.kind == "swapped" and len(places) == 1:
            places = [places[0], self.neighbour_of(places[0])]
        names = [self._disks[place] for place in places]
        with ExitStack() as undo:
            for disk, neighbour in zip(names, [*names[1:], names[0]], strict=True):
                self._make(disk, neighbour, undo)
            yield

    def _make(self, disk: str, neighbour: str, undo: ExitStack) -> None:
        point = SITE / disk
        if self.kind == "unreadable":
            _forbid(point, undo)
            return
        unmount(point)
        undo.callback(disks.attach, disk, point)
        if self.kind == "missing":
            point.rmdir()
        elif self.kind == "old":
            snapshot = f"old-{disk}"
            disks.create(snapshot, self.store.old_image / disk)
            undo.callback(unmount, disks.DEVICES / snapshot)
            disks.attach(snapshot, point)
            undo.callback(unmount, point)
        elif self.kind == "swapped":
            disks.attach(neighbour, point)
            undo.callback(unmount, point)


class FileSlip(DiskSlip):
    """Files or folders. The originals are moved away, and later replace whatever has taken their names."""

    @contextmanager
    def made(self, _hosts: list[Host], places: Sequence[int]) -> Iterator[None]:
        with ExitStack() as undo:
            for place in places:
                self._make(place, undo)
            yield

    def _make(self, place: int, undo: ExitStack) -> None:
        top = disks.contents_of(self._disks[place])
        for path in self._paths_in(top):
            if self.kind == "unreadable":
                _forbid(path, undo)
                continue
            original = path.rename(Path(tempfile.mkdtemp(dir=top.parent)) / path.name)
            undo.callback(_put_back, original, path)
            if self.kind == "empty" and original.is_dir():
                path.mkdir()
            elif self.kind == "empty":
                path.touch()
        if source := self._source(place):
            for path in self._paths_in(source):
                wrong = top / path.relative_to(source)
                wrong.parent.mkdir(parents=True, exist_ok=True)
                disks.copy(path, wrong)
                undo.callback(disks.remove, wrong)


def _name_of(path: Path, top: Path) -> str:
    return NUMBER.sub("N", str(path.relative_to(top)))


def _put_back(original: Path, path: Path) -> None:
    disks.remove(path)
    path.parent.mkdir(parents=True, exist_ok=True)
    original.rename(path)


def _forbid(path: Path, undo: ExitStack) -> None:
    # By descriptor, since a node may move or delete the file.
    descriptor = os.open(path, os.O_RDONLY)
    undo.callback(os.close, descriptor)
    undo.callback(os.fchmod, descriptor, path.stat().st_mode)
    path.chmod(0)
