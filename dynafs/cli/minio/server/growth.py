"""The options with which a store grows. MinIO has none of them, so they are those of `dynafs serve`."""

from typing import NamedTuple

from dynafs.cli.minio.server.old_volume import OldVolume
from dynafs.cli.minio.server.translation import Translation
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
    if has_token(found) and volume is not None and volume.is_new:
        advice = "join with an empty directory, or leave out the token to import the volume into a store of its own"
        found.problems.add("--join", f"{volume.drives[0]} is a volume of MinIO; {advice}")


def has_token(found: Translation) -> bool:
    """Return whether a join token is given."""
    return bool(found.own(_TOKEN) or found.own(f"{_TOKEN}_FILE"))
