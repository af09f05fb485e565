"""The commands of the test, for a library that stores, reads and copies one file at a time."""

from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Protocol


class Files(Protocol):
    """What a library does. file: path of a local file."""

    def make(self, bucket: str) -> object: ...
    def put(self, bucket: str, key: str, file: str) -> object: ...
    def get(self, bucket: str, key: str, file: str) -> object: ...
    def copy(self, bucket: str, source: str, key: str) -> object: ...
    def keys(self, bucket: str, prefix: str) -> Iterable[str]: ...
    def delete(self, bucket: str, keys: list[str]) -> object: ...
    def remove(self, bucket: str) -> object: ...


def run(library: Files, arguments: list[str]) -> None:
    """Run a command: NAME BUCKET [ARGUMENT ...]."""
    name, bucket, *rest = arguments

    def put_folder(folder: str) -> None:
        for one in Path(folder).iterdir():
            library.put(bucket, f"tree/{one.name}", str(one))

    def copy_folder() -> None:
        for key in list(library.keys(bucket, "tree/")):
            library.copy(bucket, key, key.replace("tree/", "copy/"))

    def get_folder(folder: str) -> None:
        for key in library.keys(bucket, "copy/"):
            library.get(bucket, key, key.replace("copy", folder))

    commands: dict[str, Callable[..., object]] = {
        "make": lambda: library.make(bucket),
        "remove": lambda: library.remove(bucket),
        "put": lambda key, file: library.put(bucket, key, file),
        "get": lambda key, file: library.get(bucket, key, file),
        "putFolder": put_folder,
        "copyFolder": copy_folder,
        "getFolder": get_folder,
        "clear": lambda: library.delete(bucket, list(library.keys(bucket, ""))),
        "show": lambda: print(list(library.keys(bucket, ""))),
    }
    commands[name](*rest)
