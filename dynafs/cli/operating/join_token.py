"""`dynafs join-token`: let one more machine join the cluster."""

from typing import Annotated

import typer

from dynafs.api.operating.join_tokens import LIFETIME_S_MAX, IssuedJoinToken
from dynafs.cli.arguments import parse_duration_s
from dynafs.cli.connection import Connection, connected
from dynafs.cli.output import EXIT_USAGE, fail
from dynafs.cli.terminal import err, out
from dynafs.config import is_loopback


@connected
def join_token(
    connection: Connection,
    expires: Annotated[
        str, typer.Option("--expires", metavar="DURATION", help="How long the token is valid: 15m, 12h, up to 7d.")
    ] = "1h",
    replace: Annotated[
        str | None,
        typer.Option("--replace", metavar="NODE", help="The new node takes the place of a member that lost its disk."),
    ] = None,
) -> None:
    """Print a single-use token for `dynafs serve --join`."""
    lasts_s = parse_duration_s(expires)
    if lasts_s > LIFETIME_S_MAX:
        fail(f"--expires {expires}: a join token is valid for at most {LIFETIME_S_MAX // 86400}d", EXIT_USAGE)

    def render(issued: IssuedJoinToken) -> None:
        out.say(issued.token)
        where = f"To start {replace} on its new, empty disk" if replace else "On the new machine"
        err.say(f"Valid for one machine and {expires}. {where}: dynafs serve --data DIRECTORY --join TOKEN")
        err.say("If `dynafs minio server` runs this store: dynafs minio server DIRECTORY --join TOKEN")
        if is_loopback(issued.address):
            err.warn(
                f"only this machine can reach {issued.address}; to add another one, restart the node with "
                "--advertise HOST and get a new token"
            )

    issued = connection.talk(lambda client: client.issue_join_token(lasts_s, replace))
    connection.show(issued, render)
