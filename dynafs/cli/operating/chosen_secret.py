"""Reads a secret that the user chooses. It is never an argument, which `ps` and the shell's history would show."""

import sys
from getpass import getpass
from pathlib import Path
from typing import Annotated

import typer

from dynafs.cli.output import EXIT_USAGE, fail, message_of, usage_errors
from dynafs.cli.spec.secret_files import read_key_secret
from dynafs.cli.terminal import err
from dynafs.config.user_files import decode_text, user_path
from dynafs.core.access.key import check_secret, weak_secret_warning

_LINE_SIZE_BYTES_MAX = 4096

SecretStdinOption = Annotated[
    bool, typer.Option("--secret-stdin", help="Read the secret from standard input; a terminal asks for it.")
]
SecretFileOption = Annotated[
    Path | None, typer.Option("--secret-file", metavar="FILE", parser=user_path, help="Read the secret from a file.")
]


def chosen_secret(file: Path | None, *, from_stdin: bool) -> str | None:
    """Return the secret that the options give, if any. Warn if it is weak, and exit if it is invalid."""
    if file is None and not from_stdin:
        return None
    if file is not None and from_stdin:
        fail("--secret-stdin and --secret-file: use one of them", EXIT_USAGE)
    try:
        secret = _from_stdin() if file is None else read_key_secret(file)
    except OSError as error:
        fail(message_of(error), EXIT_USAGE)
    except ValueError as error:
        fail(f"secret: {error}", EXIT_USAGE)
    with usage_errors():
        check_secret(secret)
    if warning := weak_secret_warning(secret):
        err.warn(warning)
    return secret


def _from_stdin() -> str:
    if sys.stdin.isatty():
        return getpass("Secret: ").strip()
    return decode_text(sys.stdin.buffer.readline(_LINE_SIZE_BYTES_MAX), "standard input").strip()
