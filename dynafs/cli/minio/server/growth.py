"""The options with which a store grows. MinIO has none of them, so they are those of `dynafs serve`."""

import os
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import NamedTuple

from dynafs.cli.minio.server.old_volume import OldVolume
from dynafs.cli.minio.server.translation import Translation
from dynafs.errors import StoreRefused
from dynafs.launch.machine.disks import DiskCalls
from dynafs.launch.managed import JOIN_FILE, ManagedDirectory
from dynafs.launch.provisioning import FOUNDER_VARIABLE, MODE_VARIABLE

_TOKEN = "DYNAFS_JOIN_TOKEN"  # noqa: S105


class Growth(NamedTuple):
    """The values of the options, empty for those that are not given."""

    advertise: str = ""
    join: str = ""
    name: str = ""
    copies: str = ""


def translate_growth(found: Translation, growth: Growth, volume: OldVolume | None) -> None:
    """Pass the options on as variables, which also keeps the token out of the arguments of a restart."""
    variables = ("DYNAFS_ADVERTISE", _TOKEN, "DYNAFS_NODE_NAME", "DYNAFS_COPIES")
    for option, value, variable in zip(growth._fields, growth, variables, strict=True):
        if value:
            found.set(f"--{option}", variable, value, is_secret=variable == _TOKEN)
    if MODE_VARIABLE in found.variables:  # it is our default, and not the operator's choice
        found.variables[FOUNDER_VARIABLE] = "true"
    if _has_token(found) and volume is not None and volume.is_new:
        advice = "join with an empty directory, or leave out the token to import the volume into a store of its own"
        found.problems.add("--join", f"{volume.drives[0]} is a volume of MinIO; {advice}")


def is_joiner(found: Translation, data: Path) -> bool:
    """Return whether a data directory joins a cluster, or has done so. It then generates no key."""
    with suppress(StoreRefused):  # the disk hangs
        path = ManagedDirectory(data).path / JOIN_FILE
        return _has_token(found) or DiskCalls().run(data, partial(os.path.lexists, path))
    return False


def _has_token(found: Translation) -> bool:
    return bool(found.own(_TOKEN) or found.own(f"{_TOKEN}_FILE"))
