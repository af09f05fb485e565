"""`dynafs config`, with its subcommand `show`."""

import difflib
import json
from collections import defaultdict
from pathlib import PurePosixPath
from typing import Annotated

import typer

from dynafs.api.operating.inspection import Setting, SettingsInForce
from dynafs.cli.connection import Connection, connected
from dynafs.cli.inspection.nodes import NodeOption, exit_if_incomplete
from dynafs.cli.nodes.commands import config_app
from dynafs.cli.output import EXIT_USAGE, fail
from dynafs.cli.terminal import out
from dynafs.config.endpoint import MANAGED_FOLDER
from dynafs.core.ring.names import excerpt
from dynafs.errors.names import name_list


@config_app.command()
@connected
def show(
    connection: Connection,
    name: Annotated[str, typer.Argument(metavar="[SECTION[.FIELD]]", help="Default: all.", show_default=False)] = "",
    node: NodeOption = "",
    changed: Annotated[bool, typer.Option("--changed", help="Only what the operator has set.")] = False,
) -> None:
    """Show the settings of running nodes and where each came from, without secrets.

    Where nodes differ, a line names those that it holds for. Exit code 1 if a node does not answer.
    """
    found = connection.talk(lambda client: client.node_settings(node))
    settings = [one for own in found.nodes.values() for one in own]
    if name and settings:
        settings = _named(settings, name)
    wanted = {one.name for one in settings if not changed or one.source != "default"}
    chosen = {owner: [one for one in own if one.name in wanted] for owner, own in found.nodes.items()}
    if changed and not connection.as_json:  # programs rely on getting every node's value of a setting
        chosen = {owner: list(filter(_is_set_by_operator, own)) for owner, own in chosen.items()}
    connection.show(SettingsInForce(chosen, found.silent), _print_settings)
    exit_if_incomplete(found.silent)


def _is_set_by_operator(one: Setting) -> bool:
    if one.source == "derived":  # such as the ports that follow from --port-offset
        causes = one.detail.split(", ")
        return any(cause.startswith(("--", "DYNAFS_", "/")) and not _is_managed(cause) for cause in causes)
    return one.source not in ("default", "ring") and not _is_managed(one.detail)


def _is_managed(path: str) -> bool:
    return PurePosixPath(path).parent.name == MANAGED_FOLDER


def _named(settings: list[Setting], name: str) -> list[Setting]:
    found = [one for one in settings if name in (one.name, one.name.partition(".")[0])]
    if not found:
        sections = sorted({one.name.partition(".")[0] for one in settings})
        near = difflib.get_close_matches(name, [*sections, *(one.name for one in settings)], 1)
        hint = f"did you mean {near[0]}?" if near else f"the sections are {', '.join(sections)}"
        fail(f"{excerpt(name)} is not a setting; {hint}", EXIT_USAGE)
    return found


def _print_settings(found: SettingsInForce) -> None:
    variants = defaultdict[str, dict[str, list[str]]](dict)
    for node, settings in found.nodes.items():
        for one in settings:
            variants[one.name].setdefault(_line(one), []).append(node)
    if found.nodes:
        out.say(f"# in force on {name_list(found.nodes)}")
    for lines in variants.values():
        for line, nodes in lines.items():
            out.say(line if len(nodes) == len(found.nodes) else f"{line} ({name_list(nodes)})")


def _line(one: Setting) -> str:
    value = "(hidden)" if one.value is None else json.dumps(one.value, ensure_ascii=False)
    source = "derived from" if one.source == "derived" and one.detail else one.source
    return f"{f'{one.name} = {value}':48}  # {source} {one.detail}".rstrip()
