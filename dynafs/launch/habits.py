"""What people set up for MinIO, and `dynafs serve` would otherwise ignore without a word."""

import os
from collections.abc import Collection, Mapping
from contextlib import suppress
from pathlib import Path

from dynafs.core.files.name import check_bucket
from dynafs.errors import DynafsError
from dynafs.launch.provisioning import BUCKETS_VARIABLE, ID_VARIABLE, SECRET_VARIABLE
from dynafs.local.storage.directory import is_ours

#: MinIO's user and password: the present names, and the older ones.
PAIRS = (("MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD"), ("MINIO_ACCESS_KEY", "MINIO_SECRET_KEY"))
#: {variable of MinIO: ours}. The credentials also have a form with _FILE.
REPLACEMENTS = {
    **{user: ID_VARIABLE for user, _ in PAIRS},
    **{password: SECRET_VARIABLE for _, password in PAIRS},
    "MINIO_DEFAULT_BUCKETS": BUCKETS_VARIABLE,
    "MINIO_DOMAIN": "DYNAFS_S3_DOMAINS",
    "MINIO_SERVER_URL": "DYNAFS_S3_PUBLIC_URL",
    "MINIO_API_CORS_ALLOW_ORIGIN": "DYNAFS_S3_ALLOWED_ORIGINS",
}
#: Internal: how `dynafs minio server` tells its nodes of a volume that their data misses.
UNUSED_VOLUME_VARIABLE = "_DYNAFS_UNUSED_VOLUME"
#: Internal: its default port for peers. A whole address on loopback would keep a node that joins from opening it.
PEER_PORT_VARIABLE = "_DYNAFS_PEER_PORT"


def minio_warnings(environment: Mapping[str, str]) -> list[str]:
    """Return a warning for each common variable of MinIO."""
    return [
        f"{name} is ignored; set {REPLACEMENTS[base]}{name.removeprefix(base)}, or start with `dynafs minio server`"
        for name, value in sorted(environment.items())
        if value and (base := name.removesuffix("_FILE")) in REPLACEMENTS
    ]


def folders_in(data: Path) -> dict[str, bool]:
    """Return {name: whether it is empty} for the readable folders of a data directory that a bucket can be named after.
    The node's own are among them."""
    found = {}
    with suppress(OSError):  # the start reports it
        for path in sorted(data.iterdir()):
            with suppress(OSError, DynafsError), os.scandir(path) as entries:
                found[check_bucket(path.name)] = next(entries, None) is None
    return found


def folder_warnings(data: Path, declared: Collection[str]) -> list[str]:
    """Return a warning for each empty folder that is not a declared bucket."""
    return [
        f"the folder {data / name} makes no bucket; list {name} in {BUCKETS_VARIABLE}, or run `dynafs mb {name}`"
        for name, is_empty in folders_in(data).items()
        if is_empty and not is_ours(name) and name not in declared
    ]
