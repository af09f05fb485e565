"""What a client's test is: the programs it needs, and the functions that use them."""

from collections.abc import Callable, Mapping
from typing import NamedTuple

from tools.stress.clients.shell import Shell


class Client(NamedTuple):
    """A program, or a library, that people use with S3.

    test: uses the client in every way that it has. endure: repeated while a node is killed and restarted; None:
    `test` is. is_patient: whether the client waits for a node that refuses connections while it restarts.
    pypi, npm, conda: requirements, installed for the test. programs: {command: Debian package}, only looked for.
    device: a file that must exist. parts: those of the test that apply to the client.
    """

    name: str
    test: Callable[[Shell], None]
    endure: Callable[[Shell], None] | None = None
    is_patient: bool = True
    pypi: tuple[str, ...] = ()
    npm: tuple[str, ...] = ()
    conda: tuple[str, ...] = ()
    programs: Mapping[str, str] = {}
    device: str = ""
    parts: tuple[str, ...] = ("http", "https", "other", "own")
