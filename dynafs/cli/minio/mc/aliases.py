"""Names for a store and a key. Each has a file of its own, so that calls at the same time lose none."""

import os
import re
import tempfile
from pathlib import Path
from urllib.parse import urlsplit

import msgspec

from dynafs.cli.minio.mc.store import Alias, Failed
from dynafs.cli.minio.mc.usage import Unsupported

#: The script `mc` sets it to the address of the node in this container.
NODE_VARIABLE = "DYNAFS_MC_NODE_URL"
_NAME = re.compile(r"[A-Za-z][\w-]{0,100}", re.ASCII)
_URL = re.compile(r"https?://([\w.-]+|\[[0-9A-Fa-f:.]+\])(:\d{1,5})?/?", re.ASCII)
_URL_WITH_KEY = re.compile(r"(?P<scheme>\w+://)(?P<key_id>[^:]*):(?P<secret>[^:]*)(:(?P<token>.*))?@(?P<host>[^@]*)")


def checked_alias(name: str, url: str, key_id: str = "", secret: str = "", token: str = "") -> Alias:
    """Return an alias. Raises Unsupported."""
    if not _NAME.fullmatch(name):
        raise Unsupported("an alias begins with a letter, and has only letters, digits, - and _")
    try:
        is_valid = _URL.fullmatch(url) is not None and urlsplit(url).port != 0
    except ValueError:
        is_valid = False
    if not is_valid:
        raise Unsupported("write the address as http(s)://HOST[:PORT]")
    # The HTTP client would quote an invalid header in its error.
    if not (key_id + secret + token).isprintable():
        raise Unsupported("the key has a line break or another control character")
    return Alias(url.removesuffix("/"), key_id, secret, token)


def find_alias(name: str) -> Alias:
    """Return the alias from MC_HOST_NAME, from its file, or by default. Raises Failed, Unsupported and OSError."""
    if not _NAME.fullmatch(name):
        raise Unsupported("a target begins with an alias, as in local/photos; local files are not supported")
    if given := os.environ.get(f"MC_HOST_{name}"):
        if found := _URL_WITH_KEY.fullmatch(given):
            url = found["scheme"] + found["host"]
            return checked_alias(name, url, found["key_id"], found["secret"], found["token"] or "")
        return checked_alias(name, given)
    file = _folder() / name
    if os.path.lexists(file):
        _check_is_private(file.parent)
        try:
            return msgspec.json.decode(file.read_bytes(), type=Alias)
        except (msgspec.DecodeError, UnicodeDecodeError):
            raise Failed(f"{file} is damaged; set the alias again") from None
    if name == "local" and (url := os.environ.get(NODE_VARIABLE)):
        return Alias(url)
    raise Failed(f"there is no alias {name}; set it with: mc alias set {name} URL KEY SECRET")


def save_alias(name: str, alias: Alias) -> None:
    """Replace the file of an alias; only its owner can read it. Raises Failed and OSError."""
    folder = _folder()
    folder.mkdir(mode=0o700, exist_ok=True)
    _check_is_private(folder)
    with tempfile.NamedTemporaryFile(dir=folder, prefix=".", delete=False) as draft:
        draft.write(msgspec.json.encode(alias))
    Path(draft.name).replace(folder / name)


def _folder() -> Path:
    """Not `.mc`, which may belong to MinIO's client. The script `mc` has the same rule."""
    home = os.environ.get("HOME", "")
    # Docker gives a user that the image does not know the home directory /.
    parent = home if os.access(home, os.W_OK) else os.environ.get("TMPDIR") or "/tmp"  # noqa: S108
    return Path(parent, f".dynafs-mc-{os.getuid()}")


def _check_is_private(folder: Path) -> None:
    """In a shared directory, another user could have made the folder to redirect our requests."""
    status = folder.lstat()
    if status.st_uid != os.getuid() or status.st_mode & 0o022:
        raise Failed(f"other users can change {folder}; set HOME to a directory of this user")
