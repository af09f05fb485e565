"""The page of commands, from the `dynafs` command itself."""

import inspect
from collections.abc import Iterator
from typing import Any

import typer

from dynafs.cli.main import app
from tools.reference.markdown import code, page, prose, table

SOURCE = "dynafs/cli/"
#: Options that most commands have; described once.
SHARED = ("--url", "--token", "--ca", "--json", "--help")
INTRODUCTION = """
What each command takes. `dynafs --help` lists the everyday commands, and `dynafs --help-all` all of them.
[Rules for all commands](command-line.md) has exit codes, streams, and what is escaped.
"""


def commands_page() -> str:
    """Return the page."""
    commands = [one for one in _leaves(typer.main.get_command(app), "dynafs") if not one[1].hidden]
    shared = {one.opts[0]: one for _, command in commands for one in command.params if one.opts[0] in SHARED}
    head = "## Options of most commands\n\n" + table(["option", "meaning"], map(_parameter, shared.values()))
    return page("Commands", SOURCE, INTRODUCTION, head, *(_command(*one) for one in commands))


def _leaves(command: Any, name: str) -> Iterator[tuple[str, Any]]:
    """Yield (name, command) for every command that does something, groups walked in their order."""
    below = getattr(command, "commands", None)
    if below is None or command.invoke_without_command:
        yield name, command
    for word, one in (below or {}).items():
        yield from _leaves(one, f"{name} {word}")


def _command(name: str, command: Any) -> str:
    own = [one for one in command.params if one.opts[0] not in SHARED]
    usage = " ".join([name, *(_usage(one) for one in own if one.param_type_name == "argument"), "[OPTIONS]"])
    parts = [f"## `{name}`", f"    {usage}", prose(inspect.cleandoc(command.help or ""))]
    return "\n\n".join([*parts, *([table(["argument", "meaning"], map(_parameter, own))] if own else [])])


def _usage(argument: Any) -> str:
    name = argument.metavar or argument.name.upper()
    name = name.removesuffix("...") + ("..." if argument.nargs == -1 else "")
    return name if argument.required or name.startswith("[") else f"[{name}]"


def _parameter(one: Any) -> tuple[str, str]:
    if one.param_type_name == "argument":
        return code(_usage(one)), prose(one.help or "")
    value = "" if one.is_flag else f" {one.metavar or one.opts[0].strip('-').upper()}"
    has_default = not (one.is_flag or one.default in (None, "", 0) or callable(one.default))
    default = f" Default: {code(one.default)}." if has_default else ""
    return ", ".join(code(name + value) for name in [*one.opts, *one.secondary_opts]), prose(one.help or "") + default
