"""The secrets of access keys in a directory: one private file for each, named by the key's id.

Those of providers and the URLs of targets have a prefix, which no id has.
"""

import errno
import os
import tempfile
from collections.abc import Mapping
from pathlib import Path

from dynafs.client.portable import IS_WINDOWS, is_file_name
from dynafs.config.folder_sync import sync_folder_if_possible
from dynafs.config.problems import Problems
from dynafs.config.secret_files import read_secret
from dynafs.core.access import check_key_id
from dynafs.core.access.provider import PROVIDER_PREFIX, check_provider_name
from dynafs.core.access.targets import check_target_name
from dynafs.errors import ConfigError

TARGET_PREFIX = "target:"


def read_key_secret(path: Path) -> str:
    """Return the secret in a file, by the same rules as a node's own secrets. Raises ValueError."""
    problems = Problems()
    secret = read_secret("secret", path, problems)
    try:
        problems.raise_if_any()
    except ConfigError as error:
        raise ValueError(error.message.removeprefix("secret: ")) from None
    return secret.strip()


def secret_file_name(key_id: str) -> str:
    """Return the name of the file for a secret. Raises OSError if it can have none."""
    name = key_id.replace("/", "%2F").replace("=", "%3D")
    name = name.replace(":", "=") if IS_WINDOWS else name
    if not is_file_name(name):
        raise OSError(errno.EINVAL, "this cannot be the name of a local file", name)
    return name


def save_secrets(folder: Path, secrets: Mapping[str, str]) -> None:
    """Write secrets, given by key id. Raises OSError."""
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    for key_id, secret in secrets.items():
        if key_id.startswith(PROVIDER_PREFIX):
            check_provider_name(key_id.removeprefix(PROVIDER_PREFIX))
        elif key_id.startswith(TARGET_PREFIX):
            check_target_name(key_id.removeprefix(TARGET_PREFIX))
        else:
            check_key_id(key_id)
        replace_file(folder / secret_file_name(key_id), f"{secret}\n")


def replace_file(path: Path, text: str) -> None:
    """Atomically write a file that only its owner can read. Raises OSError."""
    try:
        with tempfile.TemporaryDirectory(dir=path.parent, prefix=".dynafs-") as scratch:
            descriptor, draft = tempfile.mkstemp(dir=scratch)
            with os.fdopen(descriptor, "wb") as file:
                file.write(text.encode())
                file.flush()
                os.fsync(descriptor)
            Path(draft).replace(path)
        sync_folder_if_possible(path.parent)
    except OSError as error:
        raise OSError(error.errno, error.strerror, str(path)) from None
