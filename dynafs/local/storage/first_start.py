"""Keeps a new node from overwriting a user's files that happen to have the names of its own.

Only directories that no node has used yet are checked.
"""

import glob
import os
from contextlib import suppress
from pathlib import Path

from cryptography import x509

from dynafs.config.path_checks import is_dir
from dynafs.core.wire.ring import decode_ring_state
from dynafs.errors import DynafsError, StoreRefused
from dynafs.local.storage import directory

#: Glob patterns of the files that a node overwrites or deletes. A node writes its identity file before any of these, so
#: the leftovers of an interrupted first start are not mistaken for a user's files.
_REPLACED = (
    directory.RING_FILE,
    "ring.new",
    directory.POSITION_FILE,
    directory.BALLAST_FILE,
    directory.MOVING_FILE,
    directory.SNAPSHOT_FOLDER,
    directory.INDEX_DRAFT,
    "checkpoints/draft",
    "checkpoints/????????T*Z-*",
)


def check_first_start(data: Path, index_home: Path | None = None, *, issues_certificate: bool = False) -> None:
    """Raise StoreRefused if a new node would replace somebody's files. Changes nothing. Raises OSError.

    index_home: the directory that will contain `index/`.
    issues_certificate: the node will write its own TLS certificate.
    """
    if not was_used(data):
        check_absent(data, *_REPLACED)
        if issues_certificate and not is_our_certificate(data / directory.CERTIFICATE_FILE):
            check_absent(data, directory.CERTIFICATE_FILE)
        if index_home and not was_used(index_home):
            check_absent(index_home, *_REPLACED)


def check_absent(folder: Path, *patterns: str) -> None:
    """Raise StoreRefused if anything but an empty folder matches one of the patterns. Raises OSError."""
    matches = [folder / name for pattern in patterns for name in glob.glob(pattern, root_dir=folder)]  # noqa: PTH207
    taken = ", ".join(str(path) for path in matches if not is_dir(path) or any(path.iterdir()))
    if taken:
        raise StoreRefused(f"dynafs would replace {taken}; move that away, or choose an empty directory")


def is_our_certificate(path: Path, *, default: bool = False) -> bool:
    """Return whether dynafs has issued the certificate in a file; `default` if there is none. Raises OSError."""
    with suppress(FileNotFoundError, ValueError):
        return "CN=dynafs " in x509.load_pem_x509_certificate(path.read_bytes()).issuer.rfc4514_string()
    return default


def was_used(home: Path) -> bool:
    """Return whether a node has used a directory, even if its identity has been removed since."""
    # Each list is proof of use if all its files exist.
    signs = ([directory.IDENTITY_FILE], [directory.OWNER_FILE], [directory.LOCK_FILE, directory.KEY_FILE])
    for names in signs:
        if all(os.path.lexists(home / name) for name in names):
            return True
    # A running node may write its ring to a disk that has just been emptied.
    with suppress(DynafsError, OSError):
        decode_ring_state((home / directory.RING_FILE).read_bytes())
        return True
    return False
