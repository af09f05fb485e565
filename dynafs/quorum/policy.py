"""Quorum sizes and their limits."""

from dataclasses import dataclass, field, replace
from enum import Enum
from functools import lru_cache

from dynafs.errors import PolicyRefused

#: As a request's r or w: every owner, whatever the number of copies.
ALL_OWNERS = 1000


class Verdict(Enum):
    """PENDING: outstanding replies can still decide either way. MET: enough nodes replied. LOST: too many failed."""

    PENDING = "pending"
    MET = "met"
    LOST = "lost"


@dataclass(frozen=True, slots=True)
class QuorumPolicy:
    """n copies; a read needs r owners, a write w.

    is_available: fallbacks count like the owners that they replace, so a read can miss a confirmed write.
    asked_r, asked_w: a request's own numbers, 0 if it has none.

    The ring's number of copies can change at any await. So pass the policy on as it is, and take r and w from `at`
    for the owners that are being counted.
    """

    n: int
    r: int
    w: int
    is_available: bool = False
    asked_r: int = field(default=0, compare=False)
    asked_w: int = field(default=0, compare=False)

    def at(self, n: int) -> "QuorumPolicy":
        """Return the numbers for a ring with n copies. r and w apply to the n that they were chosen for. With any
        other, a write needs a majority, and a read the fewest owners that overlap every majority."""
        return self if n == self.n else _majority(n, self.asked_r, self.asked_w, self.is_available)

    def asking(self, r: int | None = None, w: int | None = None) -> "QuorumPolicy":
        """Return the policy with a request's own numbers, capped at n. In strong mode they are lower bounds."""

        def number(asked: int | None, own: int) -> int:
            return max(min(asked or own, self.n), 1 if self.is_available else own)

        return replace(
            self, r=number(r, self.r), w=number(w, self.w), asked_r=r or self.asked_r, asked_w=w or self.asked_w
        )

    @property
    def needed(self) -> int:
        """The number of owners that can serve both reads and writes."""
        return max(self.r, self.w)

    def needed_at(self, n: int) -> int:
        """Return the same for a ring with n copies."""
        return self.at(n).needed

    def may_hide(self, default: "QuorumPolicy", n: int) -> bool:
        """Return whether an acknowledged write can be on members alone that are out. Those leave every partition the
        owners that the cluster's default quorums need."""
        return self.is_available or self.at(n).w <= n - default.needed_at(n)

    @property
    def is_least_majority(self) -> bool:
        """Whether r and w are both the smallest majority of an odd number of owners."""
        return self.r == self.w and 2 * self.w == self.n + 1 and not self.is_available

    @property
    def has_majorities(self) -> bool:
        """Whether r and w are both majorities, as in all requests to a bucket whose numbers are the least ones."""
        return 2 * min(self.r, self.w) > self.n

    @property
    def for_stamps(self) -> "QuorumPolicy":
        """The policy of a read before a write that needs a new stamp: if the write needs another owner, at least one of
        them is read, too, and rejects the clock of this node if that is far ahead. Else this node would keep a version
        that the others reject, and stamps never go back: it could write nothing until that time."""
        return replace(self, r=max(self.r, min(self.w, 2)))

    def check(self) -> None:
        """Raise PolicyRefused unless 1 <= r, w <= n and, in strong mode, r + w > n, so that read and write quorums
        overlap."""
        for name, value in (("r", self.r), ("w", self.w)):
            if not 1 <= value <= self.n:
                raise PolicyRefused(name, f"use 1 to {self.n} (the number of replicas), not {value}", n=self.n)
        if self.r + self.w <= self.n and not self.is_available:
            raise PolicyRefused(
                "r,w",
                f"r={self.r} and w={self.w} do not overlap on {self.n} replicas, so a read could miss a confirmed "
                f"write; r + w must be above {self.n}",
                n=self.n,
                r=self.r,
                w=self.w,
            )

    def override(self, r: int | None, w: int | None, n: int = 0) -> "QuorumPolicy":
        """Return the policy of one request. n: the ring's number of copies, if it may differ from the policy's.

        Raises PolicyRefused if r or w is below the bucket's in strong mode: two requests with lowered numbers could
        miss each other. Available buckets give no such guarantee and allow lower numbers.
        """
        now = self.at(n or self.n)
        if self.is_available:
            replace(now, r=now.r if r is None else r, w=now.w if w is None else w).check()
            return self.asking(r, w)
        for name, value, chosen, least in (("r", r, self.r, now.r), ("w", w, self.w, now.w)):
            # Numbers that were valid before n was raised stay valid, as lower bounds.
            if value is not None and not min(chosen, least) <= value <= now.n:
                raise PolicyRefused(
                    name,
                    f"use {least} (the bucket's {name}) to {now.n} (the number of replicas), not {value}",
                    n=now.n,
                    r=now.r,
                    w=now.w,
                )
        return self.asking(r, w)


#: Reads one copy, from any node that has one.
ANY_COPY = QuorumPolicy(1, 1, 1, is_available=True).asking(1, 1)


@lru_cache(maxsize=1000)
def _majority(n: int, asked_r: int, asked_w: int, is_available: bool) -> QuorumPolicy:  # noqa: FBT001
    w = n // 2 + 1
    return QuorumPolicy(n, n + 1 - w, w, is_available).asking(asked_r, asked_w)
