"""Arguments that are checked before any request: names and numbers by the rules of the ring, times, rights. A broken
rule is a usage error."""

import re
from collections.abc import Callable
from typing import TypeVar

import typer

from dynafs.access.rights import BUCKET_RIGHTS, CLUSTER_RIGHTS, BucketRight, ClusterRight
from dynafs.config.addresses import is_unspecified, joined
from dynafs.errors import RequestInvalid
from dynafs.ring.names import MIB_PER_S_MAX, checked_address, checked_label, checked_node, checked_weight, is_address

T = TypeVar("T")

_DURATION = re.compile(r"([0-9]{1,9})([smhdw])")
_SIZE = re.compile(r"([0-9]{1,9})(?:([KMGT])(?:i?B)?|B)?")
_UNITS_S = {"s": 1, "m": 60, "h": 3600, "d": 24 * 3600, "w": 7 * 24 * 3600}
#: A century: times after it are typing errors.
DURATION_S_MAX = 100 * 365 * 24 * 3600


def _by_rule(check: Callable[[T], T], *, may_be_empty: bool = False) -> Callable[[T], T]:
    """Return a callback for typer that turns a broken rule into a usage error."""

    def callback(value: T) -> T:
        if may_be_empty and not value:
            return value
        try:
            return check(value)
        except RequestInvalid as error:
            raise typer.BadParameter(error.message.partition(": ")[2]) from None

    return callback


node_callback = _by_rule(checked_node)
zone_callback = _by_rule(checked_label)
optional_zone_callback = _by_rule(checked_label, may_be_empty=True)
optional_address_callback = _by_rule(checked_address, may_be_empty=True)
weight_callback = _by_rule(checked_weight)


def advertised_host(text: str) -> str:
    """Return a host name or IP address that others can connect to, without brackets. Raises BadParameter."""
    address = joined(text.strip("[]"), 1)
    if text and (not is_address(address) or is_unspecified(address)):
        raise typer.BadParameter("use the host name or IP address at which others reach this machine, without a port")
    return text.strip("[]")


def parse_mib_per_s(text: str) -> int:
    """Return a rate in MiB/s, 0 to 1048576. Raises ValueError that names the range."""
    if not (text.isascii() and text.isdigit() and len(text) <= len(str(MIB_PER_S_MAX)) and int(text) <= MIB_PER_S_MAX):
        raise ValueError(f"use a whole number of MiB/s from 0 to {MIB_PER_S_MAX}")
    return int(text)


def parse_duration_s(text: str) -> int:
    """Return seconds for 90s, 15m, 12h, 30d or 2w. Raises BadParameter."""
    found = _DURATION.fullmatch(text)
    duration_s = int(found[1]) * _UNITS_S[found[2]] if found else 0
    if not 0 < duration_s <= DURATION_S_MAX:
        raise typer.BadParameter(f"{text[:50]!r}: write a time as 90s, 15m, 12h, 30d or 2w")
    return duration_s


def parse_size_bytes(text: str) -> int:
    """Return bytes for 65536, 64K, 64KiB or 1MiB. Raises BadParameter."""
    found = _SIZE.fullmatch(text)
    if not found:
        raise typer.BadParameter(f"{text[:50]!r}: write a size as 64KiB or 1MiB")
    return int(found[1]) << {"K": 10, "M": 20, "G": 30, "T": 40}.get(found[2], 0)


def parse_bucket_rights(text: str) -> tuple[BucketRight, ...]:
    """Return the rights in a list such as read,write. Raises BadParameter."""
    return _rights(text, BUCKET_RIGHTS)


def parse_cluster_rights(text: str) -> tuple[ClusterRight, ...]:
    """Return the rights in a list such as inspect,operate. Raises BadParameter."""
    return _rights(text, CLUSTER_RIGHTS)


def _rights(text: str, known: tuple[T, ...]) -> tuple[T, ...]:
    wanted = text.split(",")
    found = tuple(one for one in known if one in wanted)
    if len(found) != len(set(wanted)):
        raise typer.BadParameter(f"{text[:50]!r}: use {', '.join(map(str, known))}, with commas between them")
    return found
