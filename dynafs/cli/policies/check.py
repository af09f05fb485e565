"""`dynafs key check`."""

from typing import Annotated

import typer

from dynafs.api.policies import AccessAnswer
from dynafs.cli.connection import Connection, connected
from dynafs.cli.key_names import KeyArgument, key_id_of
from dynafs.cli.output import EXIT_REFUSED, EXIT_USAGE
from dynafs.cli.targets import path_argument
from dynafs.cli.terminal import out


@connected
def check(
    connection: Connection,
    key_id: KeyArgument,
    action: Annotated[
        str, typer.Argument(metavar="ACTION", help="A permission such as read, or an action such as s3:GetObject.")
    ],
    target: Annotated[str, path_argument("An object, a folder with its slash, or a bucket.")] = "",
    address: Annotated[str, typer.Option("--address", metavar="IP", help="The client's address.")] = "",
    tls: Annotated[bool | None, typer.Option("--tls/--no-tls", help="Whether it uses HTTPS; default: no.")] = None,
    conditions: Annotated[
        list[str] | None,
        typer.Option("--context", metavar="KEY=VALUE", help="A value of another condition key, such as aws:Referer."),
    ] = None,
) -> None:
    """Answer whether a key may do something, and name the grant or statement that decides.

    The exit code is 0 for yes, 1 for no, and 2 if there is no answer.
    """
    context: dict[str, list[str]] = {}
    for text in conditions or []:
        name, equals, value = text.partition("=")
        if not equals:
            raise typer.BadParameter(f"--context {text[:50]!r}: write KEY=VALUE, for example s3:x-amz-acl=private")
        context.setdefault(name, []).append(value)
    if address:
        context["aws:SourceIp"] = [address]
    if tls is not None:
        context["aws:SecureTransport"] = [str(tls).lower()]
    bucket, _, path = target.partition("/")
    try:
        key_id = key_id_of(connection, key_id)
        answer = connection.talk(lambda client: client.check_key(key_id, action, bucket, path, context=context))
    except typer.Exit:
        raise typer.Exit(EXIT_USAGE) from None  # a script must not take a mistyped key for a no
    connection.show(answer, _print_answer)
    if not answer.is_allowed:
        raise typer.Exit(EXIT_REFUSED)


def _print_answer(answer: AccessAnswer) -> None:
    out.say("yes" if answer.is_allowed else "no")
    for one in answer.decisions:
        out.say(f"{one.action}: {one.reason}")
        if one.statement:
            out.say(f"  {one.statement}")
    for note in answer.notes:
        out.say(f"note: {note}")
