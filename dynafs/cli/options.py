"""Options that most commands share: --url, --token, --ca, --data and --json.

People write them where they come to mind, so they may stand before or after any part of the command's name:
`dynafs --url URL ring status`, `dynafs ring status --url URL`. The last one counts.
"""

import os
import re
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Annotated, Any
from urllib.parse import urlsplit

import typer

from dynafs.cli.output import EXIT_USAGE, fail, message_of
from dynafs.cli.terminal import err
from dynafs.config.addresses import is_loopback_host
from dynafs.config.endpoint import ENDPOINT_FILE, MANAGED_FOLDER, Endpoint, read_endpoint
from dynafs.config.imported_store import store_in
from dynafs.config.user_files import read_text, user_path
from dynafs.errors import ConfigError

DEFAULT_URL = "http://127.0.0.1:8080"


def _inherited[T](context: typer.Context, parameter: typer.CallbackParam, value: T) -> T:
    """Return the value that was given nearest to the end of the command line, else `value`: from the environment, or
    the default."""
    name = parameter.name or ""
    giver = _giver(context, name)
    found: T = value if giver in (None, context) else giver.params[name]
    return found


def _giver(context: Any, name: str) -> Any:
    """Return the last part of the command that was given a parameter, or None.

    Contexts are those of click, which typer carries under different names in different versions.
    """
    while context is not None and not is_given(context, name):
        context = context.parent
    return context


def given_connection(context: typer.Context) -> list[str]:
    """Return the options of the command line that choose the cluster, for a command to repeat. No token is shown."""
    givers = {name: _giver(context, name) for name in ("data", "url", "ca")}
    return [f"--{name}={giver.params[name]}" for name, giver in givers.items() if giver is not None]


def directory_path(text: str) -> Path:
    """Parse --data. An unset shell variable must not stand for the working directory."""
    if not text:
        raise typer.BadParameter("name a directory")
    return user_path(text)


def data_directories(context: typer.Context, environment: Mapping[str, str]) -> list[Path]:
    """Return the directories in --data, else in DYNAFS_DATA, where colons separate absolute paths."""
    if (giver := _giver(context, "data")) is not None:
        given = giver.params["data"]
        return [user_path(path) for path in (given if isinstance(given, list | tuple) else [given])]
    text = environment.get("DYNAFS_DATA", "")
    paths = [text] if os.path.lexists(user_path(text)) else re.split(":(?=/)", text)
    return [user_path(path) for path in paths if path]


def data_directory(context: typer.Context, environment: Mapping[str, str]) -> Path | None:
    """Return the directory in --data, else in DYNAFS_DATA; of several, the first whose disk is there."""
    paths = map(store_in, data_directories(context, environment))
    return min(paths, key=lambda path: not os.path.lexists(path / MANAGED_FOLDER / ENDPOINT_FILE), default=None)


def _is_only_group(context: Any) -> bool:
    """Return whether this part of a command never talks to a node itself."""
    return hasattr(context.command, "commands") and not context.command.invoke_without_command


def _local_node(context: typer.Context) -> Endpoint | None:
    """Return the node that --data or DYNAFS_DATA names; None if there is a URL, which must not get its token."""
    data = data_directory(context, os.environ)
    if data is None or _is_only_group(context) or _giver(context, "url"):
        return None
    if not _giver(context, "data"):
        # The image sets DYNAFS_DATA also for nodes with a settings file, and for use as a client.
        is_unmanaged = os.path.lexists(data) and not os.path.lexists(data / MANAGED_FOLDER)
        if is_unmanaged or os.environ.get("DYNAFS_URL"):
            return None
    return read_endpoint(data)


def link_base(context: typer.Context, url: str) -> str:
    """Return the beginning of links for others: the URL of a command, or the advertised one if --data chose it."""
    node = _local_node(context)
    base = url if node is None else node.public_url
    if is_loopback_host(urlsplit(base).hostname or ""):
        err.warn("only this machine can open the link; for others, start the node with --advertise, or give its --url")
    return base


def _connection(context: typer.Context, parameter: typer.CallbackParam, value: str) -> str:
    """Return the URL, token or CA: from the command line, --data, its variable or DYNAFS_DATA, in this order."""
    name = parameter.name or ""
    found = _inherited(context, parameter, value)
    if _giver(context, name) or (os.environ.get(f"DYNAFS_{name.upper()}") and not _giver(context, "data")):
        return found
    try:
        if (node := _local_node(context)) is None:
            return found
        return (node.token(os.environ) if name == "token" else getattr(node, name)) or found
    except (ConfigError, OSError) as error:
        fail(message_of(error), EXIT_USAGE)


def _warn_of_empty_directory(context: typer.Context) -> None:
    """Say why DYNAFS_DATA logs nobody in after a disk is lost; the request's own error would not name it."""
    if _is_only_group(context) or _giver(context, "url") or os.environ.get("DYNAFS_URL"):
        return
    with suppress(OSError):
        data = data_directory(context, os.environ)
        if data is not None and all(one.name == "lost+found" for one in data.iterdir()):
            err.warn(
                f"DYNAFS_DATA names {data}, which is empty; if its disk is lost or unmounted, "
                "name a directory on another disk, or run this on another node"
            )


def _token(context: typer.Context, parameter: typer.CallbackParam, value: str) -> str:
    """Return the token; @FILE stands for what is in a file."""
    found = _connection(context, parameter, value)
    if not found:
        _warn_of_empty_directory(context)
    if not found.startswith("@"):
        return found
    try:
        return read_text(user_path(found[1:])).strip()
    except OSError as error:
        raise typer.BadParameter(f"{found[1:]} cannot be read: {error.strerror}") from None


def is_given(context: Any, name: str) -> bool:
    """Return whether a parameter is on the command line."""
    source = context.get_parameter_source(name)
    return source is not None and source.name == "COMMANDLINE"


UrlOption = Annotated[
    str,
    typer.Option(
        "--url", metavar="URL", envvar="DYNAFS_URL", help="URL of any node of the cluster.", callback=_connection
    ),
]
TokenOption = Annotated[
    str,
    typer.Option(
        "--token",
        metavar="TOKEN",
        envvar="DYNAFS_TOKEN",
        help="An access key as ID.SECRET, or the node's http.token; @FILE reads it from a file.",
        show_default=False,
        callback=_token,
    ),
]
CaOption = Annotated[
    str,
    typer.Option(
        "--ca",
        metavar="FILE",
        envvar="DYNAFS_CA",
        help="PEM file of the authority that signed the nodes' TLS certificates; default: those of this machine.",
        show_default=False,
        callback=_connection,
    ),
]
#: The callbacks of the three options above read its value.
DataOption = Annotated[
    Path | None,
    typer.Option(
        "--data",
        metavar="DIRECTORY",
        parser=directory_path,
        help="Take URL, token and CA from the data directory of a node on this machine. Or DYNAFS_DATA.",
    ),
]
IfMatchOption = Annotated[
    str | None,
    typer.Option("--if-match", metavar="ETAG", help="Only while the object has this ETag, as `dynafs stat` shows it."),
]
HumanReadableOption = Annotated[
    bool, typer.Option("--human-readable", "-h", help="No effect: sizes always have units.")
]
JsonOption = Annotated[bool, typer.Option("--json", help="Print JSON.", callback=_inherited)]
NullOption = Annotated[
    bool, typer.Option("--null", "-0", help="Print only BUCKET/PATH, each followed by a NUL character.")
]
YesOption = Annotated[bool, typer.Option("--yes", "-y", help="Do not ask for confirmation.")]


def shared_options(
    context: typer.Context,
    url: UrlOption = DEFAULT_URL,
    token: TokenOption = "",
    ca: CaOption = "",
    as_json: JsonOption = False,
    data: DataOption = None,  # noqa: ARG001
) -> None:
    """Accept the shared options before a subcommand; exit with a usage error if the subcommand does not have one."""
    given = {"url": url, "token": token, "ca": ca, "as_json": as_json}
    name = context.invoked_subcommand or ""
    below = getattr(context.command, "commands", {}).get(name)
    known = {parameter.name for parameter in below.params} if below is not None else set(given)
    for option in given:
        if is_given(context, option) and option not in known:
            fail(f"{context.command_path} {name} has no option --{option.removeprefix('as_')}", EXIT_USAGE)
