"""The same files and names for every client: stored, listed, read back, copied and deleted."""

import os
import re
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import NamedTuple

from tools.stress.clients.recipes import PAGES
from tools.stress.clients.shell import ClientFailed, Shell

#: Around what clients and nodes treat differently: records of 64 KiB, slices of 1 MiB, chunks, uploads in parts.
SIZES = (0, 1, 65535, 65537, 1048575, 1048577, 20_000_001)
ODD_NAME = "a b+c%2Fd ü.txt"
#: {column of the table of names in the documentation: key}
ODD_KEYS = {
    "a+b %2F": "a+b %2F.txt",
    "ü": "ü/ö.txt",
    "a//b": "a//b.txt",
    "a/../b": "a/../b.txt",
    "control characters": "a\tb\x01c.txt",
}
#: What the table says about a key that comes back.
WORKS = "yes"


class Commands(NamedTuple):
    """Command lines of a client, with {endpoint}, {bucket}, {key}, {file} and {folder}.

    put_folder stores under `tree/`, copy_folder copies that to `copy/`, get_folder reads the copy, show lists all.
    """

    make: str
    put: str
    get: str
    put_folder: str
    get_folder: str
    copy_folder: str
    show: str
    clear: str
    remove: str

    def run(self, shell: Shell, command: str, **values: str) -> str:
        """Run one of them. The values may contain spaces. Raises ClientFailed."""
        known = {"bucket": f"{shell.name}-test", "endpoint": shell.environment["AWS_ENDPOINT_URL"], **values}
        return shell(*(word.format(**known) for word in command.split()))


def make_files(folder: Path) -> None:
    """Write the files that clients store."""
    (folder / "tree").mkdir(parents=True)
    (folder / "photos").mkdir()
    for size in SIZES:
        (folder / "tree" / str(size)).write_bytes(os.urandom(size))
    (folder / "tree" / ODD_NAME).write_text("odd")
    for name in ("cat.jpg", "dog.jpg"):
        (folder / "photos" / name).write_bytes(os.urandom(100_000))


def test_of(commands: Commands) -> Callable[[Shell], None]:
    """Return a test that takes a client through everything."""

    def test(shell: Shell) -> None:
        commands.run(shell, commands.make)
        _check_folders(shell, commands)
        _check_keys(shell, commands)
        commands.run(shell, commands.clear)
        if left := shell.keys(f"{shell.name}-test"):
            raise ClientFailed(f"these files are left: {left}")
        commands.run(shell, commands.remove)

    return test


def endurance_of(commands: Commands) -> Callable[[Shell], None]:
    """Return what a client does while nodes restart."""

    def endure(shell: Shell) -> None:
        commands.run(shell, commands.make)
        _check_folders(shell, commands)
        commands.run(shell, commands.clear)

    return endure


def _check_folders(shell: Shell, commands: Commands) -> None:
    """Store a folder, copy it within the bucket, and read the copy."""
    commands.run(shell, commands.put_folder, folder="tree")
    commands.run(shell, commands.copy_folder)
    names = [path.name for path in (shell.work / "tree").iterdir()]
    wanted = sorted(f"{top}/{name}" for top in ("copy", "tree") for name in names)
    if (found := shell.keys(f"{shell.name}-test")) != wanted:
        raise ClientFailed(f"the bucket has {found}, not {wanted}")
    back = shell.new_folder()
    commands.run(shell, commands.get_folder, folder=back)
    shell.check_same("tree", back)


def names_in_documentation() -> Mapping[str, Mapping[str, str]]:
    """Return {client: {column: cell}} of the table of names."""
    rows = [
        [cell.strip().strip("`") for cell in line.strip("|").split("|")]
        for line in re.findall(r"^\|.+\|$", (PAGES / "README.md").read_text(), re.MULTILINE)
    ]
    heading = next(row for row in rows if set(ODD_KEYS) <= set(row))
    return {row[0]: dict(zip(heading, row, strict=True)) for row in rows if len(row) == len(heading)}


def _check_keys(shell: Shell, commands: Commands) -> None:
    """Store and read keys that clients change or refuse, and compare with what the documentation says."""
    documented = names_in_documentation().get(shell.name, {})
    for column, key in ODD_KEYS.items():
        try:
            commands.run(shell, commands.put, file="photos/cat.jpg", key=key)
            problem = "" if key in shell.keys(f"{shell.name}-test") else "stores another key"
            if not problem:
                commands.run(shell, commands.get, file="key-back", key=key)
                shell.check_same("photos/cat.jpg", "key-back")
                commands.run(shell, commands.show)
        except ClientFailed as error:
            problem = str(error)
        # Some clients cannot even list a bucket with such a file.
        shell.delete(f"{shell.name}-test", key)
        cell = documented.get(column, WORKS)
        if bool(problem) == (cell == WORKS):
            raise ClientFailed(f"key {key!r}: {problem or 'works'}, while the documentation says {cell!r}")
