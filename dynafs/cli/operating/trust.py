"""`dynafs ring expel` and `trust`: which nodes the cluster accepts, by their keys."""

from typing import Annotated

import typer

from dynafs.api.operating.ring_keys import RingKeys
from dynafs.cli.connection import Connection, connected
from dynafs.cli.operating.ring_errors import changing_ring
from dynafs.cli.operating.staging import NodeArgument
from dynafs.cli.options import YesOption
from dynafs.cli.output import confirm
from dynafs.cli.terminal import out


def add_trust_commands(app: typer.Typer) -> None:
    """Register the commands below `ring`."""
    for command in (expel, trust):
        app.command()(command)


@connected
def expel(connection: Connection, node: NodeArgument, yes: YesOption = False) -> None:
    """Refuse a stolen node, though it has the cluster's secret."""
    if not yes:
        confirm(f"Refuse {node} from now on?")

    def render(_: RingKeys) -> None:
        out.say(f"{node} is expelled. Copy its data to other nodes:")
        out.say(f"  dynafs ring stage leave {node}, or: dynafs ring stage replace {node} NEW_NODE")
        out.say("  dynafs ring commit")
        out.say("Then replace what can be read on it: http.token, all access keys, its TLS key, cluster.secret")

    connection.report(lambda client: changing_ring(client.expel_node(node)), render)


@connected
def trust(
    connection: Connection,
    node: NodeArgument,
    fingerprint: Annotated[str, typer.Argument(help="Fingerprint of its new key, from `dynafs ring check`.")],
) -> None:
    """Accept a node's new key, for example after its disk was replaced."""

    def render(found: RingKeys) -> None:
        if node not in found.provisional:
            out.say(f"the cluster accepts {node} with key {fingerprint}")
            return
        out.say(f"{found.seen_by} accepts {node} with key {fingerprint}, and has passed that on to the running members")
        out.say("The ring pins it once enough members can vote: `dynafs status` shows what is left.")

    found = connection.talk(lambda client: changing_ring(client.trust_node(node, fingerprint)))
    connection.show(found, render)
