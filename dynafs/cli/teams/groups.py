"""`dynafs group`."""

from contextlib import suppress
from typing import Annotated

import typer
from rich.table import Table

from dynafs.api.teams import Group
from dynafs.cli.connection import Connection, connected
from dynafs.cli.history.lock_admins import warn_of_team_admins
from dynafs.cli.key_names import resolve_key
from dynafs.cli.options import YesOption, shared_options
from dynafs.cli.output import confirm, counted
from dynafs.cli.teams.policies import PoliciesArgument, show_attachments
from dynafs.cli.terminal import err, out
from dynafs.client import DynafsClient
from dynafs.errors import DynafsError
from dynafs.errors.names import name_list, short_name_list

group_app = typer.Typer(no_args_is_help=True, rich_markup_mode=None, callback=shared_options)

GroupArgument = Annotated[str, typer.Argument(metavar="GROUP", help="The name of a group.")]
KeysArgument = Annotated[list[str], typer.Argument(metavar="KEY...", help="Ids or names of keys.")]


@group_app.command()
@connected
def create(connection: Connection, name: GroupArgument) -> None:
    """Make a group. One that exists stays as it is."""
    connection.talk(lambda client: client.make_group(name))
    connection.report(lambda client: client.group(name), _print_group)


@group_app.command("list")
@connected
def list_groups(connection: Connection) -> None:
    """List all groups."""
    connection.report(lambda client: client.groups(), _print_groups)


@group_app.command()
@connected
def show(connection: Connection, name: GroupArgument) -> None:
    """Show a group's members and policies."""
    connection.report(lambda client: client.group(name), _print_group)


@group_app.command()
@connected
def add(connection: Connection, name: GroupArgument, keys: KeysArgument) -> None:
    """Add keys to a group."""
    ids = connection.talk(lambda client: _ids_of(client, keys))
    connection.talk(lambda client: client.change_members(name, add=ids))
    _show_change(connection, {"added": ids}, f"the group {name} now has {short_name_list(ids)}")
    connection.talk(lambda client: warn_of_team_admins(client, lambda key: key.id in ids))


@group_app.command()
@connected
def remove(connection: Connection, name: GroupArgument, keys: KeysArgument) -> None:
    """Take keys out of a group. They lose its policies, including any Deny."""
    ids = connection.talk(lambda client: _ids_of(client, keys))
    connection.talk(lambda client: client.change_members(name, remove=ids))
    _show_change(connection, {"removed": ids}, f"the group {name} is now without {short_name_list(ids)}")


@group_app.command()
@connected
def attach(connection: Connection, name: GroupArgument, policies: PoliciesArgument) -> None:
    """Attach named policies to a group."""
    done = connection.talk(lambda client: client.change_group_policies(name, attach=policies))
    show_attachments(connection, f"the group {name}", policies, done)
    connection.talk(lambda client: warn_of_team_admins(client, lambda key: name in key.groups))


@group_app.command()
@connected
def detach(connection: Connection, name: GroupArgument, policies: PoliciesArgument) -> None:
    """Detach named policies from a group."""
    done = connection.talk(lambda client: client.change_group_policies(name, detach=policies))
    show_attachments(connection, f"the group {name}", policies, done, is_detaching=True)


@group_app.command()
@connected
def disable(connection: Connection, name: GroupArgument) -> None:
    """Make a group allow nothing. Its Deny statements still apply."""

    async def warn_of_suspension(client: DynafsClient) -> None:
        with suppress(DynafsError):  # the group is disabled, so the command must not fail now
            if (await client.group(name)).from_minio:
                err.warn(f"{name} follows MinIO's rules, so its members lose all their other permissions too")

    connection.talk(lambda client: client.set_group_disabled(name, is_disabled=True))
    _show_change(connection, {"disabled": name}, f"the group {name} is disabled")
    connection.talk(warn_of_suspension)


@group_app.command()
@connected
def enable(connection: Connection, name: GroupArgument) -> None:
    """Enable a group again."""
    connection.talk(lambda client: client.set_group_disabled(name, is_disabled=False))
    _show_change(connection, {"enabled": name}, f"the group {name} is enabled")


@group_app.command()
@connected
def delete(connection: Connection, name: GroupArgument, yes: YesOption = False) -> None:
    """Delete a group permanently. Its keys and named policies stay."""
    group = connection.talk(lambda client: client.group(name))
    if group.members:
        members = f"{counted(len(group.members), 'member')} ({short_name_list(group.members)})"
        err.say(f"{name} has {members}, who will lose its policies: {name_list(group.policies) or 'none'}")
        if group.has_deny or (group.is_disabled and group.from_minio):
            err.warn("this lifts a Deny, so they may gain permissions; `dynafs group disable` keeps it")
        if not yes:
            confirm(f"Delete the group {name!r} permanently?")
    connection.talk(lambda client: client.remove_group(name))
    _show_change(connection, {"deleted": name}, f"the group {name} is deleted")


async def _ids_of(client: DynafsClient, keys: list[str]) -> list[str]:
    return [await resolve_key(client, one) for one in keys]


def _show_change(connection: Connection, result: object, line: str) -> None:
    connection.show(result, lambda _: out.say(f"{line}; all nodes follow within 5 s"))


def _print_groups(found: list[Group]) -> None:
    if not found:
        out.say("no groups; make one: dynafs group create NAME")
        return
    table = Table("group", "state", "members", "policies", box=None, pad_edge=False)
    for one in found:
        table.add_row(one.name, _state_of(one), str(len(one.members)), name_list(one.policies))
    out.print(table)


def _print_group(group: Group) -> None:
    out.say(f"{group.name}  {_state_of(group)}")
    out.say(f"members  {name_list(group.members) or 'none'}")
    out.say(f"policies  {name_list(group.policies) or 'none'}")
    if group.from_minio:
        out.say("follows MinIO's rules: while it is disabled, its members have no permissions at all")


def _state_of(group: Group) -> str:
    return "disabled" if group.is_disabled else "enabled"
