"""A bucket is owned by an id, so it passes to a later key of that id. Programs rely on that, but it can surprise."""

from collections.abc import Sequence

NAMED_MAX = 3


def inheritance_warning(key_id: str, buckets: Sequence[str]) -> str:
    """Return the warning for a new key whose id owns these buckets."""
    noun = "buckets" if len(buckets) > 1 else "bucket"
    more = f" and {len(buckets) - NAMED_MAX} more" if len(buckets) > NAMED_MAX else ""
    return (
        f"{key_id} inherits the {noun} {', '.join(buckets[:NAMED_MAX])}{more} from an earlier key with this id. "
        "It is admin there whatever its grants are, and can bypass governance retention. "
        "Unless you want that, replace it by a key with another id"
    )
