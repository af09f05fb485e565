"""A node that has had a login does not lose it by accident.

A node without `http.token` admits everyone, and a missing variable or line looks just like that choice. So the data
directory remembers its tokens, and a node without one starts only once the operator has removed that memory.
`--insecure` does not lift this, because many set it only to do without TLS.

An earlier token is accepted with a warning, since undoing a mistaken change leads there too.
"""

import hashlib
import shlex
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from dynafs.config import Settings
from dynafs.config.path_checks import lexists
from dynafs.errors import ConfigError
from dynafs.launch.managed import LOGIN_FILE, TOKEN_FILE, ManagedDirectory
from dynafs.local.storage.directory import make_durably

TOKENS_MAX = 32
#: Enough to tell a few tokens apart, and too little to confirm a guess.
FINGERPRINT_SIZE_BYTES = 3
FINGERPRINT_ROUNDS = 10_000
_VARIABLES = ("DYNAFS_HTTP_TOKEN", "DYNAFS_HTTP_TOKEN_FILE")
_SET_ONE = "set http.token_file or DYNAFS_HTTP_TOKEN"


class LoginWarning(NamedTuple):
    """Why a node probably admits the wrong clients, and what to do."""

    reason: str
    advice: str

    def __str__(self) -> str:
        return f"{self.reason}; {self.advice}"


def check_login(settings: Settings) -> None:
    """Raise ConfigError if a node that has had a token would start without one. Raises OSError."""
    if settings.http.token:
        return
    folder = _managed(settings).path
    signs = [str(folder / name) for name in (LOGIN_FILE, TOKEN_FILE) if lexists(folder / name)]
    if not signs:
        return
    advice = f"add --data {folder.parent}, or {_SET_ONE}" if lexists(folder / TOKEN_FILE) else _SET_ONE
    problem = (
        f"http.token: is missing or empty, but this node has had one; {advice}. "
        f"To admit everyone without a login instead, run `{shlex.join(['rm', *signs])}`"
    )
    raise ConfigError([problem])


def login_warnings(settings: Settings, environment: Mapping[str, str]) -> list[LoginWarning]:
    """Return the signs of a mistake that are too weak to refuse a start."""
    http = settings.http
    if http.token:
        if _fingerprint(settings) not in _remembered(settings)[:-1]:
            return []
        advice = "restart with the current token; if the earlier one is intended, the next restart ends this warning"
        return [LoginWarning("http.token had been replaced, and is in use again", advice)]
    if empty := " and ".join(name for name in _VARIABLES if name in environment):
        reason = f"there is nothing in {empty}, so everyone is admitted without a login"
        return [LoginWarning(reason, f"{_SET_ONE}, and restart; if no login is intended, unset {empty}")]
    if (http.trusted_proxies or http.allow_plain) and not http.insecure:
        reason = "there is no http.token, so everyone who reaches the proxy is admitted without a login"
        return [LoginWarning(reason, f"{_SET_ONE}, and restart; if no login is intended, add --insecure")]
    return []


def remember_login(settings: Settings) -> None:
    """Record the token of a node that has started, if it has one."""
    if not settings.http.token:
        return
    managed = _managed(settings)
    present = _fingerprint(settings)
    earlier = [one for one in _remembered(settings) if one != present]
    with suppress(OSError):  # a node starts on a full disk, too
        make_durably(managed.path)
        managed.write(LOGIN_FILE, "\n".join([*earlier, present][-TOKENS_MAX:]))


def forget_login(data_dir: Path) -> None:
    """Let a node start without a token again."""
    with suppress(OSError):  # the node reports a directory that it cannot use
        (ManagedDirectory(data_dir).path / LOGIN_FILE).unlink()


def _managed(settings: Settings) -> ManagedDirectory:
    return ManagedDirectory(Path(settings.node.data_dir))


def _remembered(settings: Settings) -> list[str]:
    """Return the fingerprints of the node's tokens, the latest one last. A damaged file costs only a warning."""
    with suppress(OSError, ValueError):
        return (_managed(settings).path / LOGIN_FILE).read_text().split()
    return []


def _fingerprint(settings: Settings) -> str:
    # The same on all nodes, so that several disks reveal no more than one.
    salt = f"dynafs login {settings.cluster.id}".encode()
    token = settings.http.token.encode()
    return hashlib.pbkdf2_hmac("sha256", token, salt, FINGERPRINT_ROUNDS, FINGERPRINT_SIZE_BYTES).hex()
