"""The quorums and consistency settings that a bucket can have."""

from contextlib import suppress
from itertools import product

from dynafs.core.files import BucketPolicy
from dynafs.core.quorum import QuorumPolicy
from dynafs.errors import PolicyRefused


def accepted_numbers(n: int, *, is_available: bool = False) -> list[tuple[int, int]]:
    """Return every (r, w) that a new bucket may have with n copies."""
    found = []
    for r, w in product(range(n + 2), repeat=2):
        with suppress(PolicyRefused):
            QuorumPolicy(n, r, w, is_available).check()
            found.append((r, w))
    return found


def all_buckets(n: int) -> dict[str, BucketPolicy]:
    """Return {name: policy} with one bucket for every setting."""
    found = {f"strong-r{r}-w{w}": BucketPolicy(r=r, w=w) for r, w in accepted_numbers(n)}
    for r, w in accepted_numbers(n, is_available=True):
        found[f"loose-r{r}-w{w}"] = BucketPolicy(r=r, w=w, consistency="available")
        found[f"both-r{r}-w{w}"] = BucketPolicy(r=r, w=w, consistency="available", conflict="keep-both")
    return found
