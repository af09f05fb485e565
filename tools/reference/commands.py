"""The page of commands, from the `dynafs` command itself."""

from collections.abc import Iterator
from typing import Any

import typer

from dynafs.cli.main import app
from tools.reference.markdown import code, page, prose

SOURCE = "dynafs/cli/"
INTRODUCTION = """
`dynafs COMMAND --help` describes the arguments and options of each command.
[Rules for all commands](command-line.md) has exit codes, streams, and what is escaped.
"""


def commands_page() -> str:
    """Return the page."""
    commands = _leaves(typer.main.get_command(app), "dynafs")
    lines = [f"- {code(name)}: {_first_sentence(command.help)}" for name, command in commands if not command.hidden]
    return page("Commands", SOURCE, INTRODUCTION, "\n".join(lines))


def _leaves(command: Any, name: str) -> Iterator[tuple[str, Any]]:
    """Yield (name, command) for every command that does something, groups walked in their order."""
    below = getattr(command, "commands", None)
    if below is None or command.invoke_without_command:
        yield name, command
    for word, one in (below or {}).items():
        yield from _leaves(one, f"{name} {word}")


def _first_sentence(text: str) -> str:
    return prose(text).partition(". ")[0].removesuffix(".") + "."
