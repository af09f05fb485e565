"""The keys of nodes."""

import msgspec

from dynafs.api.scalars import Count


class RingKeys(msgspec.Struct, frozen=True):
    """keys: {node: fingerprint of its key}. provisional: members whose new key only `seen_by` accepts so far; the ring
    pins it when all members are connected."""

    seen_by: str
    version: Count
    keys: dict[str, str]
    provisional: list[str] = []
