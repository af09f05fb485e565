"""Local folders: which files are in them, and where files from a bucket may be written.

Problem: names in a bucket come from outside (`../../.bashrc`), and so may symbolic links in a folder.

Rule: nothing outside the folder is read or written. A symbolic link to a file inside counts as that file; all others
are skipped, and so is what is no regular file.
"""

import errno
import glob
import os
import re
import stat
from collections.abc import Iterable, Iterator
from collections.abc import Set as AbstractSet
from pathlib import Path
from typing import NamedTuple

from dynafs.client.portable import HAS_CHANGE_TIME, IS_WINDOWS, folded, folds_names, is_file_name
from dynafs.config.path_checks import exists, is_dir, is_symlink, lexists
from dynafs.core.files.name import folders_of

#: Of each part of a path, on Linux.
NAME_SIZE_BYTES_MAX = 255
#: IO_REPARSE_TAG_MOUNT_POINT of Windows.
_JUNCTION = 0xA0000003
#: Errors of a broken link, or of a file that has vanished. Any other may hide contents.
_NO_FILE = (errno.ENOENT, errno.ENOTDIR, errno.ELOOP)
#: Unfinished downloads, see `destination`.
_DRAFT = re.compile(r"\.[0-9a-f]{16}\.part")


class FileState(NamedTuple):
    """The attributes that distinguish a file from other files, and from itself before a write.

    Files that were written together can share their size and times, and renaming their folders changes neither.

    modified_ns, changed_ns: the file's mtime and ctime.
    """

    size_bytes: int
    modified_ns: int
    changed_ns: int = 0
    inode: int = 0


class LocalFile(NamedTuple):
    """A regular file."""

    path: str
    state: FileState

    @property
    def size_bytes(self) -> int:
        """Size of its contents."""
        return self.state.size_bytes


class LocalTree(NamedTuple):
    """The files of a local folder, by relative names that use / as the separator.

    skipped: the names that are left out on purpose, each with the reason.
    failed: the entries that cannot be read or have no valid name, each with the reason.
    folders: the names of the folders, which end in /.
    links: the names of the symbolic links that stay inside the tree, whatever they lead to.
    """

    files: dict[str, LocalFile]
    skipped: dict[str, str]
    failed: dict[str, str]
    folders: AbstractSet[str] = frozenset()
    links: AbstractSet[str] = frozenset()

    def protects(self, name: str) -> bool:
        """Return whether a name is that of something left out, or in a folder that is."""
        parts = name.split("/")
        above = ("/".join(parts[:count]) for count in range(1, len(parts) + 1))
        return any(one in self.skipped or one in self.failed for one in above)


def scan(root: Path, under: str = "") -> LocalTree:
    """Return the files in a folder and its subfolders.

    under: a prefix that is put before every name.

    Raises OSError if the folder itself cannot be read.
    """
    tree = LocalTree({}, {}, {})
    top = os.path.realpath(root)
    folders = [""]
    seen: set[str] = set()
    links = set[str]()
    while folders:
        folder = folders.pop()
        seen.add(under + folder)
        try:
            with os.scandir(os.path.join(root, folder)) as entries:  # noqa: PTH118
                for entry in entries:
                    if entry.is_dir(follow_symlinks=False) and not _is_junction(entry.path):
                        folders.append(f"{folder}{entry.name}/")
                    elif not _DRAFT.fullmatch(entry.name):
                        _add(tree, top, f"{under}{folder}{entry.name}", entry)
                        if entry.is_symlink() and _is_inside(os.path.realpath(entry.path), top):
                            links.add(f"{under}{folder}{entry.name}")
        except OSError as error:
            if not folder:
                raise
            tree.failed[f"{under}{folder}".removesuffix("/")] = (error.strerror or str(error)).lower()
    return tree._replace(folders=seen, links=links)


def scan_if_there(root: Path) -> LocalTree:
    """Return the files of a folder, none if it does not exist yet. Raises OSError."""
    return scan(root) if exists(root) else LocalTree({}, {}, {})


def _add(tree: LocalTree, top: str, name: str, entry: os.DirEntry[str]) -> None:
    try:
        name.encode()
        found = entry.stat()
    except UnicodeEncodeError:
        tree.failed[name] = "the name is not valid UTF-8"
    except OSError as error:
        left_out = tree.skipped if error.errno in _NO_FILE else tree.failed
        left_out[name] = (error.strerror or str(error)).lower()
    else:
        if entry.is_symlink() and not _is_inside(os.path.realpath(entry.path), top):
            tree.skipped[name] = "a symbolic link that leads out of the folder"
        elif not stat.S_ISREG(found.st_mode):
            tree.skipped[name] = "not a regular file"
        else:
            tree.files[name] = LocalFile(entry.path, _state(found))


def links_through(root: Path, links: Iterable[str], names: Iterable[str]) -> set[str]:
    """Return the links that lead to or through one of these names.

    links: the symbolic links to examine. None of them may be part of a loop.
    """
    top = root.resolve()
    places = {top / name for name in names}
    return {link for link in links if not places.isdisjoint(_hops(top / link))}


def _hops(path: Path) -> Iterator[Path]:
    """Yield every folder, link and file that is passed when a path is opened."""
    for part in (path, *path.parents):
        yield (place := part.parent.resolve() / part.name)
        if is_symlink(place):
            yield from _hops(place.parent / place.readlink())


def state_of(path: str) -> FileState:
    """Return the state of a file. Raises OSError."""
    return _state(os.stat(path))  # noqa: PTH116


def _state(found: os.stat_result) -> FileState:
    if not HAS_CHANGE_TIME:
        return FileState(found.st_size, found.st_mtime_ns)
    return FileState(found.st_size, found.st_mtime_ns, found.st_ctime_ns, found.st_ino)


def expand_wildcards(source: str) -> list[str]:
    """Return the local paths that an argument means. The shells of Windows leave wildcards to the program.
    Brackets, which names may have there, count as wildcards only if nothing matches otherwise."""
    if not IS_WINDOWS or os.path.lexists(source):
        return [source]
    for pattern in (source.replace("[", "[[]"), source):
        if found := glob.glob(pattern, recursive=True):  # noqa: PTH207
            return sorted(found)
    return [source]


def name_problem(name: str) -> str:
    """Return why a name in a bucket cannot be one of a local file, empty if it can."""
    parts = name.split("/")
    if any(not is_file_name(part) or len(part.encode()) > NAME_SIZE_BYTES_MAX for part in parts):
        return "this cannot be the name of a local file"
    return ""


def lookalikes(root: Path, names: Iterable[str]) -> dict[str, str]:
    """Return {name: reason} of those that may be the same file in a folder as another one."""
    first: dict[str, str] = {}
    others: dict[str, str] = {}
    for name in names:
        other = first.setdefault(folded(name), name)
        if other != name:
            others |= {name: other, other: name}
    if not others or not folds_names(root):
        return {}
    return {name: f"this system takes it for the same file as '{other}'" for name, other in others.items()}


def place_in(root: Path, name: str) -> Path:
    """Return where a file from a bucket is written, after making its folders. Raises OSError when the name cannot be
    one of a file in this folder."""
    if problem := name_problem(name):
        raise OSError(errno.EINVAL, problem, name)
    path = root / name
    # Resolving every path would cost about as much as syncing a small file.
    if any(_is_link(os.path.join(root, part)) for part in (*folders_of(name), name)):  # noqa: PTH118
        _check_links(root, name)
    if not is_dir(path.parent):
        path.parent.mkdir(parents=True, exist_ok=True)
    return path


def _check_links(root: Path, name: str) -> None:
    """Raise OSError if links would take a file out of the folder, or into another part of it."""
    path = root / name
    top = os.path.realpath(root)
    if not _is_inside(os.path.realpath(path), top):
        raise OSError(errno.EPERM, "a symbolic link leads out of the folder", str(path))
    if Path(os.path.realpath(path.parent)) != Path(top, name).parent:
        raise OSError(errno.EPERM, "a symbolic link to another folder is in its place", str(path.parent))


def nearest_folder(root: Path, name: str) -> Path:
    """Return the deepest folder that exists on the way to a file, without following a link."""
    nearest = root
    for folder in folders_of(name):
        if _is_link(str(root / folder)) or not is_dir(root / folder):
            break
        nearest = root / folder
    return nearest


def _is_link(path: str) -> bool:
    return is_symlink(path) or (IS_WINDOWS and lexists(path) and _is_junction(path))


def _is_inside(path: str, top: str) -> bool:
    return os.path.normcase(path).startswith(os.path.normcase(top).rstrip(os.sep) + os.sep)


def _is_junction(path: str) -> bool:
    """Return whether a folder is a link of Windows, which Python does not count as a symbolic one."""
    return IS_WINDOWS and getattr(os.lstat(path), "st_reparse_tag", 0) == _JUNCTION


def remove_empty_folders(path: Path) -> None:
    """Remove a folder that has no files, also below it: a file is to take its place. Raises OSError."""
    if not is_dir(path) or is_symlink(path):
        return
    if not any(files or _is_junction(folder) for folder, _, files in os.walk(path)):
        for folder, _, _ in os.walk(path, topdown=False):
            Path(folder).rmdir()
