"""The subcommands of `dynafs key` that attach named policies."""

from dynafs.cli.connection import Connection, connected
from dynafs.cli.history.lock_admins import warn_of_team_admins
from dynafs.cli.key_names import KeyArgument, key_id_of
from dynafs.cli.teams.policies import PoliciesArgument, show_attachments


@connected
def attach(connection: Connection, key_id: KeyArgument, policies: PoliciesArgument) -> None:
    """Attach named policies to a key."""
    key_id = key_id_of(connection, key_id)
    done = connection.talk(lambda client: client.change_key_policies(key_id, attach=policies))
    show_attachments(connection, key_id, policies, done)
    connection.talk(lambda client: warn_of_team_admins(client, lambda key: key.id == key_id))


@connected
def detach(connection: Connection, key_id: KeyArgument, policies: PoliciesArgument) -> None:
    """Detach named policies from a key. Those of its groups stay."""
    key_id = key_id_of(connection, key_id)
    done = connection.talk(lambda client: client.change_key_policies(key_id, detach=policies))
    show_attachments(connection, key_id, policies, done, is_detaching=True)
