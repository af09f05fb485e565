"""The command lines that are understood, and what to use for the others."""

from typing import NamedTuple

SUPPORTED = "It runs only alias set, config host add, mb, anonymous set, policy set, ls and ready."
#: {command: its own flags}
_COMMANDS = {
    "alias set": {"api"},
    "config host add": {"api"},
    "mb": {"p", "ignore-existing", "region"},
    "anonymous set": set(),
    "policy set": set(),
    "ls": set(),
    "ready": set(),
}
_GLOBAL_FLAGS = {"insecure", "quiet", "q"}
_FLAGS_WITH_VALUE = {"api", "region"}
#: {first words: what to use}
_INSTEAD = {
    "admin": "dynafs key create, dynafs key allow and dynafs key policy set for users, and dynafs status",
    "cp put get pipe": "dynafs put, dynafs get and dynafs cp",
    "mirror": "dynafs sync",
    "cat head": "dynafs cat",
    "ls find": "dynafs ls",
    "mb": "dynafs mb, then dynafs versioning or dynafs object-lock",
    "anonymous policy": "dynafs policy and dynafs public",
    "event watch": "dynafs target, dynafs notify and dynafs watch",
    "version": "dynafs versioning",
    "ilm": "dynafs lifecycle",
    "retention legalhold": "dynafs object-lock",
    "ready ping": "dynafs status",
    **{name: f"dynafs {name}" for name in ("rm", "rb", "mv", "stat", "du", "tree", "share", "quota")},
}


class Unsupported(Exception):
    """The command line is not one that this mc runs."""


class Call(NamedTuple):
    """A command line. flags: {name without dashes: value}."""

    command: str
    arguments: list[str]
    flags: dict[str, str]


def parse(words: list[str]) -> Call:
    """Return the meaning of a command line, in which flags may stand anywhere before `--`. Raises Unsupported."""
    plain: list[str] = []
    flags: dict[str, str] = {}
    left = iter(words)
    for word in left:
        name = word.lstrip("-")
        if word == "--":
            plain.extend(left)
        elif name == word:
            plain.append(word)
        elif name.partition("=")[0] in _FLAGS_WITH_VALUE:
            name, equals, value = name.partition("=")
            flags[name] = value if equals else next(left, "")
        else:
            flags[name] = ""
    for command, own_flags in _COMMANDS.items():
        length = len(command.split())
        if plain[:length] != command.split():
            continue
        if flags.keys() - own_flags - _GLOBAL_FLAGS:
            known = ", ".join(sorted(f"--{one}" for one in own_flags | _GLOBAL_FLAGS if len(one) > 1))
            raise Unsupported(f"{command} takes only {known}; -- goes before an argument that begins with a dash")
        return Call(command, plain[length:], flags)
    raise Unsupported("this command is not supported")


def instead_of(words: list[str]) -> str:
    """Return the `dynafs` commands for a command line that is refused."""
    first = next((word for word in words if not word.startswith("-")), "")
    found = (advice for names, advice in _INSTEAD.items() if first in names.split())
    return next(found, "dynafs mb, dynafs put or another command of dynafs --help")
