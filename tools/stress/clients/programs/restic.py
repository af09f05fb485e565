"""restic: a backup is made, checked, pruned and restored."""

import time
from secrets import token_hex

from tools.stress.clients.client import Client
from tools.stress.clients.shell import ClientFailed, Shell, blocks

WAIT_S_MAX = 60


def test(restic: Shell) -> None:
    """Everything that a backup goes through in its life; then what the page shows."""
    address = f"s3:{restic.environment['AWS_ENDPOINT_URL']}/restic-test"
    for command in (
        "init",
        "backup tree",
        "backup tree --force",
        "forget --keep-last 1 --prune",
        "check --read-data",
        "restore latest --target restored",
    ):
        restic("restic", "--repo", address, "--password-command", "echo test", *command.split())
    restic.check_same("tree", "restored/tree")
    own = restic.with_key_of("restic")
    own("bash", "-euc", f"{blocks('restic', 'sh')[1]}restic forget latest --prune")


def endure(restic: Shell) -> None:
    """Make a backup, and read everything back."""
    folder, command = restic.new_folder(), _begin(restic)
    for one in ("backup tree", "check --read-data", f"restore latest --target {folder}"):
        restic(*command, *one.split())
    restic.check_same("tree", f"{folder}/tree")


def _begin(restic: Shell) -> tuple[str, ...]:
    """Make a repository; return the beginning of its commands. Only `init` does not wait for a node. One that fails may
    leave a key behind, which fits no later configuration, so each attempt has a folder of its own."""
    address, deadline = f"s3:{restic.environment['AWS_ENDPOINT_URL']}/{restic.name}", time.monotonic() + WAIT_S_MAX
    while True:
        command = ("restic", "--repo", f"{address}/{token_hex(4)}", "--password-command", "echo test")
        try:
            restic(*command, "init")
        except ClientFailed:
            if time.monotonic() > deadline:
                raise
            time.sleep(1)
        else:
            return command


CLIENTS = (Client("restic", test, endure, programs={"restic": "restic"}),)
