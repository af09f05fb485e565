"""Options that most commands share: --url, --token, --ca and --json.

People write them where they come to mind, so they may stand before or after any part of the command's name:
`dynafs --url URL ring status`, `dynafs ring status --url URL`. The last one counts.
"""

from typing import Annotated, Any, TypeVar

import typer

from dynafs.cli.output import EXIT_USAGE, fail
from dynafs.config.user_files import read_text, user_path

DEFAULT_URL = "http://127.0.0.1:8080"

T = TypeVar("T")


def _inherited(context: typer.Context, parameter: typer.CallbackParam, value: T) -> T:
    """Return the value that was given nearest to the end of the command line, else `value`: from the environment, or
    the default."""
    name = parameter.name or ""
    if _is_given(context, name):
        return value
    # Of click, which typer carries under different names in different versions.
    above: Any = context.parent
    while above is not None and not _is_given(above, name):
        above = above.parent
    found: T = value if above is None else above.params[name]
    return found


def _token(context: typer.Context, parameter: typer.CallbackParam, value: str) -> str:
    """Return the token; @FILE stands for what is in a file."""
    found = _inherited(context, parameter, value)
    if not found.startswith("@"):
        return found
    try:
        return read_text(user_path(found[1:])).strip()
    except OSError as error:
        raise typer.BadParameter(f"{found[1:]} cannot be read: {error.strerror}") from None


def _is_given(context: Any, name: str) -> bool:
    source = context.get_parameter_source(name)
    return source is not None and source.name == "COMMANDLINE"


UrlOption = Annotated[
    str,
    typer.Option(
        "--url", metavar="URL", envvar="DYNAFS_URL", help="URL of any node of the cluster.", callback=_inherited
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
        callback=_inherited,
    ),
]
IfMatchOption = Annotated[
    str | None,
    typer.Option("--if-match", metavar="ETAG", help="Only while the file has this ETag, as `dynafs stat` shows it."),
]
JsonOption = Annotated[bool, typer.Option("--json", help="Print JSON.", callback=_inherited)]


def shared_options(
    context: typer.Context,
    url: UrlOption = DEFAULT_URL,
    token: TokenOption = "",
    ca: CaOption = "",
    as_json: JsonOption = False,
) -> None:
    """Accept the shared options before a subcommand; exit with a usage error if the subcommand does not have one."""
    given = {"url": url, "token": token, "ca": ca, "as_json": as_json}
    name = context.invoked_subcommand or ""
    below = getattr(context.command, "commands", {}).get(name)
    known = {parameter.name for parameter in below.params} if below is not None else set(given)
    for option in given:
        if _is_given(context, option) and option not in known:
            fail(f"{context.command_path} {name} has no option --{option.removeprefix('as_')}", EXIT_USAGE)
