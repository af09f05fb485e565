"""`dynafs key` with the subcommands that other packages add to it."""

from dynafs.cli.minio.command import import_minio
from dynafs.cli.operating.keys import key_app
from dynafs.cli.policies.check import check
from dynafs.cli.policies.commands import key_policy_app
from dynafs.cli.teams.keys import attach, detach

key_app.command()(attach)
key_app.command()(detach)
key_app.command("import-minio")(import_minio)
key_app.command()(check)
key_app.add_typer(key_policy_app, name="policy", help="Show and change the policy of a key.")
