"""The gate in front of an owner's commits: tells each how its bucket keeps history, and tracks it while in flight.

A change of that configuration drains the commits that still use the old one (`catalog.versioning`).
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import AbstractContextManager, nullcontext

from dynafs.files.versioning import UNVERSIONED, Versioning

_UNTRACKED = nullcontext(UNVERSIONED)


class _InFlight:
    """One commit, as a context whose value is the configuration that it must follow."""

    __slots__ = ("_commits", "_versioning", "bucket", "done")

    def __init__(self, commits: dict["_InFlight", None], bucket: str, versioning: Versioning) -> None:
        self._commits, self.bucket, self._versioning = commits, bucket, versioning
        #: created only when a drain waits for this commit
        self.done: asyncio.Event | None = None

    def __enter__(self) -> Versioning:
        self._commits[self] = None
        return self._versioning

    def __exit__(self, *_: object) -> None:
        del self._commits[self]
        if self.done is not None:
            self.done.set()


class CommitGate:
    """Admits and tracks the commits of one node."""

    def __init__(self) -> None:
        #: Returns a bucket's configuration as of the moment it returns. Set by the catalog, which is built on commits.
        self.look_up: Callable[[str], Awaitable[Versioning]] | None = None
        #: Makes the next look-up of a bucket read its record. Set by the catalog, too.
        self.forget: Callable[[str], None] = lambda _: None
        #: an ordered set, which keeps simulations deterministic
        self._commits: dict[_InFlight, None] = {}

    async def enter(self, key: bytes) -> AbstractContextManager[Versioning]:
        """Return the context of one commit, to be entered at once: `with await gate.enter(key) as versioning`.

        Waits while the bucket's configuration changes. Raises NotFound, BucketClosing, WriteQuorumLost.
        """
        # Only the names of clients' buckets start with a letter or digit.
        if self.look_up is None or not key[:1].isalnum():
            return _UNTRACKED
        bucket = key[: key.index(0)].decode()
        return _InFlight(self._commits, bucket, await self.look_up(bucket))

    async def drain(self, bucket: str | None) -> None:
        """Return when the bucket's commits that are in flight now have ended; None means all buckets."""
        for commit in [one for one in self._commits if bucket in (one.bucket, None)]:
            if commit in self._commits:
                commit.done = commit.done or asyncio.Event()
                await commit.done.wait()
