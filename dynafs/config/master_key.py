"""The master key of SSE-S3: its notations, where it comes from, and where it must not be."""

import hmac
import os
from base64 import b64decode
from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from dynafs.config.obstacles import reason_of
from dynafs.config.problems import Problems
from dynafs.config.secret_files import SIZE_BYTES_MAX, check_private
from dynafs.config.sections import EncryptionSettings, Settings
from dynafs.config.user_files import decode_text, expand_home
from dynafs.core.files.envelope import KEY_SIZE_BYTES

#: {field of [encryption]: its environment variable}. Both also exist with the suffix for a file.
MASTER_KEYS = {"master_key": "DYNAFS_MASTER_KEY", "master_key_previous": "DYNAFS_MASTER_KEY_PREVIOUS"}
_NOTATION = f"a master key is {KEY_SIZE_BYTES} random bytes in base64 or hex, as `dynafs encryption new-key` writes it"


def parse_master_key(text: str) -> bytes:
    """Return the key in a text. Raises ValueError, which does not quote it."""
    text = "".join(text.split())
    with suppress(ValueError):
        key = bytes.fromhex(text) if len(text) == 2 * KEY_SIZE_BYTES else b64decode(text, validate=True)
        if len(key) == KEY_SIZE_BYTES:
            return key
    raise ValueError(_NOTATION)


def read_master_key(path: Path) -> bytes:
    """Return the key in a file, which may also hold the raw bytes. Raises ValueError."""
    try:
        with path.open("rb") as file:
            data = file.read(SIZE_BYTES_MAX)
        # Text of that length is a password, or half a key.
        is_raw = len(data) == KEY_SIZE_BYTES and not data.isascii()
        return data if is_raw else parse_master_key(decode_text(data, path, "replace"))
    except OSError as error:
        raise ValueError(f"{path} cannot be read: {reason_of(error)}") from None
    except ValueError:
        raise ValueError(f"{path} holds no key: {_NOTATION}") from None


def key_fingerprint(master_key: bytes) -> str:
    """Return a name for a key that may be shown and stored."""
    return hmac.digest(master_key, b"dynafs master key fingerprint", "sha256")[:8].hex()


def fill_master_keys(raw: dict[str, Any], source: Path, environment: Mapping[str, str], problems: Problems) -> None:
    """Like `fill_secrets`. Afterwards FIELD_file names the file that holds a key, even if it is the settings file."""
    table = raw.setdefault("encryption", {})
    for field, variable in MASTER_KEYS.items() if isinstance(table, dict) else ():
        name = f"encryption.{field}"
        file_field = f"{field}_file"
        file = expand_home(environment.get(f"{variable}_FILE", "")) or table.get(file_field)
        # With --data, every setting also has a variable of the general form, which is in the table by now.
        general = environment.get(f"DYNAFS_ENCRYPTION_{field.upper()}")
        text = environment.get(variable) or table.get(field)
        if text and file:
            problems.add(name, f"set only one of this, {file_field}, {variable} and {variable}_FILE")
        elif table.get(field) and table[field] != general:
            file = str(source)
        if file and isinstance(file, str):
            table[file_field] = file
            check_private(f"{name}_file", Path(file), problems)
            try:
                text = text or read_master_key(Path(file)).hex()
            except ValueError as error:
                problems.add(f"{name}_file", str(error))
        if text:
            table[field] = text


def check_encryption(settings: Settings, problems: Problems) -> None:
    """Add the problems of [encryption]."""
    section = settings.encryption
    for field, variable in MASTER_KEYS.items():
        try:
            if text := getattr(section, field):
                parse_master_key(text)
        except ValueError as error:
            problems.add(f"encryption.{field}", f"{error}; check {variable}, too")
    if section.master_key_previous and not (section.master_key or section.master_key_file):
        problems.add("encryption.master_key_previous", "needs the new key in encryption.master_key_file as well")
    if section.is_keyless and section.master_key:
        problems.add("encryption.is_keyless", "the node has a master key; remove the key, or this setting")
    if section.master_key and section.master_key in (settings.cluster.secret, settings.http.token):
        problems.add("encryption.master_key", "must differ from cluster.secret and http.token")
    check_apart(section, (settings.node.data_dir, settings.storage.index_dir), problems)


def check_apart(section: EncryptionSettings, directories: Iterable[str | Path], problems: Problems) -> None:
    """Add a problem if a key is in one of the directories that it is meant to protect."""
    for directory in (one for one in directories if one):
        for field in (f"{one}_file" for one in MASTER_KEYS):
            file = getattr(section, field)
            with suppress(ValueError):  # a NUL character, which other checks report
                if file and Path(os.path.realpath(file)).is_relative_to(os.path.realpath(directory)):
                    why = "whoever gets that disk would have the key, too; move the key to another disk"
                    problems.add(f"encryption.{field}", f"{file} is inside {directory}: {why}")
