"""The keys of nodes."""

from dynafs.api.result import ResultWithKeys
from dynafs.api.scalars import Count


class RingKeys(ResultWithKeys, frozen=True):
    """keys: {node: fingerprint of its key}. provisional: members whose new key `seen_by` accepts, though too few
    members can vote to pin it."""

    seen_by: str
    version: Count
    keys: dict[str, str]  # type: ignore[assignment]
    provisional: list[str] = []
