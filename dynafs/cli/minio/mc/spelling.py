"""Command lines of older clients, in the words of today's."""

from typing import NamedTuple

_LEVELS = ("none", "private", "download", "upload", "public")
#: {first words: today's}. Those that stay are here because their flags may stand anywhere.
_COMMANDS = {
    "config host add": "alias set",
    "config host": "alias",
    **{f"policy {level}": f"anonymous set {level}" for level in _LEVELS},
    "policy set": "anonymous set",
    "policy": "anonymous",
    "admin policy add": "admin policy create",
    "admin policy update": "admin policy attach",
    "admin policy unset": "admin policy detach",
    **{same: same for same in ("alias set", "anonymous set", "mb", "ls", "ready")},
    **{same: same for same in ("admin policy set", "admin service restart")},
}
_FLAGS_WITH_VALUE = {"api", "path", "lookup", "region", "rewind", "storage-class", "sc", "config-dir", "C"}
_FLAGS_WITH_VALUE |= {"resolve", "limit-upload", "limit-download", "custom-header", "H"}


class Call(NamedTuple):
    """A command line. command: empty for one that needs no change. flags: (name without dashes, value)."""

    command: str
    arguments: list[str]
    flags: list[tuple[str, str | None]]

    def has(self, *names: str) -> bool:
        """Return whether one of these flags is given."""
        return any(name in names for name, _ in self.flags)

    def value(self, *names: str) -> str | None:
        """Return the value of a flag, which may have several names."""
        return next((value for name, value in self.flags if name in names), None)

    def words(self) -> list[str]:
        """Return the command line, in the one order that the client always understands."""
        flags = (f"--{name}" if value is None else f"--{name}={value}" for name, value in self.flags)
        end_of_flags = ["--"] if any(word.startswith("-") for word in self.arguments) else []
        return [*self.command.split(), *flags, *end_of_flags, *self.arguments]


def parse(words: list[str]) -> Call:
    """Return the meaning of a command line, in which flags may stand anywhere before `--`."""
    plain: list[str] = []
    flags: list[tuple[str, str | None]] = []
    left = iter(words)
    for word in left:
        name, equals, value = word.lstrip("-").partition("=")
        if word == "--":
            plain.extend(left)
        elif word == "-" or not word.startswith("-"):
            plain.append(word)
        elif equals:
            flags.append((name, value))
        else:
            flags.append((name, next(left, "") if name in _FLAGS_WITH_VALUE else None))
    for old, new in _COMMANDS.items():
        length = len(old.split())
        if plain[:length] == old.split():
            return _with_todays_arguments(Call(new, plain[length:], flags))
    return Call("", plain, flags)


def _with_todays_arguments(call: Call) -> Call:
    match call.command, call.arguments:
        case "alias set", [name, url, key_id, secret, api]:
            return Call(call.command, [name, url, key_id, secret], [*call.flags, ("api", api)])
        case "admin policy set" | "admin policy attach" | "admin policy detach", [alias, policies, holder]:
            kind, _, name = holder.partition("=")
            if kind in ("user", "group"):
                return Call(call.command, [alias, *policies.split(",")], [*call.flags, (kind, name)])
    return call
