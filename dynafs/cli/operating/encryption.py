"""`dynafs encryption`: the master key, and which files the nodes encrypt."""

import os
import sys
from base64 import b64encode
from getpass import getpass
from pathlib import Path
from typing import Annotated

import typer

from dynafs.api.operating.encryption import BucketEncryption, EncryptionStatus
from dynafs.cli.connection import Connection, connected
from dynafs.cli.operating.healing import Switch
from dynafs.cli.options import shared_options
from dynafs.cli.output import EXIT_USAGE, fail, message_of
from dynafs.cli.targets import BucketArgument
from dynafs.cli.terminal import err, out
from dynafs.config.master_key import key_fingerprint, parse_master_key, read_master_key
from dynafs.config.user_files import user_path
from dynafs.files.seal import KEY_SIZE_BYTES

encryption_app = typer.Typer(no_args_is_help=True, rich_markup_mode=None, callback=shared_options)
SavedKeyOption = Annotated[
    Path | None,
    typer.Option(metavar="FILE", help="Your backup copy of the master key, instead of pasting it. It is not sent."),
]
_SAVE = "Save a copy of the master key away from the nodes: without it, all encrypted files are lost."
_STATES = {
    "ok": "has master key {}",
    "missing": "has no master key",
    "wrong": "has the wrong master key, {}",
    "keyless": "is keyless by its settings",
    "down": "does not answer",
    "rotating": "has the new master key {}, and needs the previous one until `dynafs encryption rotate`",
}


@encryption_app.command("new-key")
def new_key(file: Annotated[Path, typer.Argument(help="A new file outside the data directories.")]) -> None:
    """Write a random master key to a file that only you can read."""
    key, path = os.urandom(KEY_SIZE_BYTES), user_path(file)
    try:
        with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_SYNC, 0o600), "wb") as new:
            new.write(b64encode(key) + b"\n")
    except FileExistsError:
        fail(f"{path} exists, and files may depend on it; choose another name", EXIT_USAGE)
    except OSError as error:
        fail(message_of(error), EXIT_USAGE)
    out.say(f"wrote a master key with the fingerprint {key_fingerprint(key)} to {path}")
    out.say(_SAVE)
    out.say("Then set encryption.master_key_file on every node, and restart the nodes.")


@encryption_app.command("on")
@connected
def turn_on(
    connection: Connection,
    for_all: Annotated[
        bool | None, typer.Option("--all/--no-all", help="Encrypt new files in every bucket, or stop doing so.")
    ] = None,
    saved_key: SavedKeyOption = None,
) -> None:
    """Let nodes encrypt files with the master key (SSE-S3).

    The first time, it asks for your saved copy of the key. Stored files stay as they are. This rules out a downgrade.
    """
    found = connection.talk(lambda client: client.encryption())
    if not any(one.fingerprint for one in found.nodes):
        fail("no node has a master key; begin with `dynafs encryption new-key FILE`", EXIT_USAGE)
    saved = found.fingerprint if found.is_on and saved_key is None else _saved_fingerprint(saved_key)
    connection.report(lambda client: client.turn_on_encryption(saved, for_all=for_all), _print_status)


@encryption_app.command()
@connected
def status(connection: Connection) -> None:
    """Show whether encryption is on, and which nodes have the master key."""
    connection.report(lambda client: client.encryption(), _print_status)


@encryption_app.command()
@connected
def rotate(connection: Connection, saved_key: SavedKeyOption = None) -> None:
    """Move to a new master key, without rewriting files.

    First restart all nodes with the new key, and with the old one in encryption.master_key_previous_file. If the
    command is interrupted, run it again.
    """
    saved = _saved_fingerprint(saved_key)
    connection.report(lambda client: client.rotate_encryption(saved), _print_status)
    if not connection.as_json:
        out.say("The nodes need no previous key any more. Older backups of their data directories still do.")


@encryption_app.command("bucket")
@connected
def bucket_default(
    connection: Connection,
    bucket: BucketArgument,
    switch: Annotated[Switch | None, typer.Argument(help="Leave it out to see the current choice.")] = None,
) -> None:
    """Show or choose whether a bucket encrypts all new files."""

    def render(found: BucketEncryption) -> None:
        why = ", like every bucket until `dynafs encryption on --no-all`" if found.is_for_all else ""
        out.say(f"{bucket} encrypts all new files{why}" if found.is_on else f"{bucket} does not encrypt by default")

    if switch is None:
        connection.report(lambda client: client.bucket_encryption(bucket), render)
    else:
        connection.report(lambda client: client.set_bucket_encryption(bucket, is_on=switch is Switch.ON), render)


def _saved_fingerprint(file: Path | None) -> str:
    """Make the operator produce the key, which a question with yes or no would not."""
    try:
        if file is not None:
            return key_fingerprint(read_master_key(user_path(file)))
        err.say(_SAVE)
        if not sys.stdin.isatty():
            fail("name your saved copy of the master key with --saved-key FILE", EXIT_USAGE)
        return key_fingerprint(parse_master_key(getpass("Paste the key from that copy: ")))
    except ValueError as error:
        fail(str(error), EXIT_USAGE)


def _print_status(found: EncryptionStatus) -> None:
    scope = "all new files" if found.is_for_all else "new files if the client or `dynafs encryption bucket` asks for it"
    out.say(
        f"encryption is on, with master key {found.fingerprint}, for {scope}" if found.is_on else "encryption is off"
    )
    if found.is_unfinished:
        out.say(f"`dynafs encryption {'rotate' if found.is_on else 'on'}` was interrupted; run it again")
    for one in found.nodes:
        out.say(f"{one.node} {_STATES.get(one.state, 'has key {}').format(one.fingerprint)}")
