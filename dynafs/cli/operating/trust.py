"""`dynafs ring expel` and `trust`: which nodes the cluster accepts, by their keys."""

from typing import Annotated

import typer

from dynafs.api.operating.ring_keys import RingKeys
from dynafs.cli.operating.staging import NodeArgument
from dynafs.cli.operating.transition import YesOption
from dynafs.cli.options import DEFAULT_URL, CaOption, JsonOption, TokenOption, UrlOption
from dynafs.cli.output import confirm, show, talk
from dynafs.cli.terminal import out


def add_trust_commands(app: typer.Typer) -> None:
    """Register the commands below `ring`."""
    for command in (expel, trust):
        app.command()(command)


def expel(
    node: NodeArgument,
    yes: YesOption = False,
    url: UrlOption = DEFAULT_URL,
    token: TokenOption = "",
    ca: CaOption = "",
    as_json: JsonOption = False,
) -> None:
    """Refuse a stolen node, though it has the cluster's secret."""
    if not yes:
        confirm(f"Refuse {node} from now on?")

    def render(_: RingKeys) -> None:
        out.say(f"{node} is expelled. Copy its data to other nodes:")
        out.say(f"  dynafs ring stage leave {node}, or: dynafs ring stage replace {node} NEW_NODE")
        out.say("  dynafs ring commit")
        out.say("Then replace what can be read on it: http.token, all access keys, its TLS key, cluster.secret")

    show(talk(url, token, ca, lambda client: client.expel_node(node), as_json=as_json), render, as_json=as_json)


def trust(
    node: NodeArgument,
    fingerprint: Annotated[str, typer.Argument(help="Fingerprint of its new key, from `dynafs ring check`.")],
    url: UrlOption = DEFAULT_URL,
    token: TokenOption = "",
    ca: CaOption = "",
    as_json: JsonOption = False,
) -> None:
    """Accept a node's new key, for example after its disk was replaced."""

    def render(found: RingKeys) -> None:
        if node not in found.provisional:
            out.say(f"the cluster accepts {node} with key {fingerprint}")
            return
        out.say(f"{found.seen_by} accepts {node} with key {fingerprint}")
        out.say("The ring pins it once all members are connected: `dynafs ring check` at this node shows what is left.")

    found = talk(url, token, ca, lambda client: client.trust_node(node, fingerprint), as_json=as_json)
    show(found, render, as_json=as_json)
