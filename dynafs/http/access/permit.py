"""Permits: a request does not outlive its rights.

Problem: a request is authorized when it arrives, but its sender decides how long it lasts, and in a form even which
files it writes later.

Rule: a permit keeps the checks that a request has passed. Whatever may come late calls `recheck` first: each piece of
a body in either direction, a commit, a delete of a batch, an event. Once the checks are `RECHECK_S` old, that looks the
key up again and repeats them; before, it reads the clock. A check that is made late uses the current key, too.

Alternatives: cancelling the requests of a revoked key needs a message to every node, and misses changes of policies. A
limit on the duration of requests would refuse large files on slow lines.
"""

from collections.abc import Awaitable, Callable, Hashable

from dynafs.core.access import AccessKey
from dynafs.http.access.callers import Caller, Callers
from dynafs.http.access.visitors import visitor_again
from dynafs.services import Services

#: With the 5 s for which keys and policies are cached, the 6 s that the manual promises.
RECHECK_S = 1.0

#: Raises Unauthorized or Forbidden unless a key may do something.
Check = Callable[[AccessKey], Awaitable[None]]


class Permit:
    """The caller of a request, and the checks that the request, or one of its files, has passed."""

    __slots__ = ("_checked_s", "_found_s", "_passed", "_services", "caller")

    def __init__(self, services: Services, caller: Caller) -> None:
        """Start a permit that has passed no checks yet.

        caller: the request's sender. It must have been looked up just now, since its age counts from here.
        """
        self._services = services
        self.caller = caller
        self._found_s = self._checked_s = services.clock.monotonic_s()
        self._passed: dict[Hashable, Check] = {}

    def without_checks(self) -> Permit:
        """Return a permit of the same caller that has passed nothing yet."""
        permit = Permit(self._services, self.caller)
        permit._found_s = permit._checked_s = self._found_s
        return permit

    async def key(self) -> AccessKey:
        """Return the caller's key as it is now. Raises Unauthorized, ReadQuorumLost."""
        now_s = self._services.clock.monotonic_s()
        if now_s - self._found_s >= RECHECK_S:
            if self.caller.link is None:
                self.caller = await Callers.of(self._services).again(self.caller)
            else:
                self.caller = await visitor_again(self._services, self.caller.link)
            self._found_s = now_s
        return self.caller.key

    async def check(self, subject: Hashable, check: Check) -> None:
        """Make a check, and keep it. It replaces an earlier one of the same subject, which knew less of the request."""
        await check(await self.key())
        self._passed[subject] = check

    async def recheck(self) -> None:
        """Raise what a new request would get, if the caller has lost a right. Raises ReadQuorumLost."""
        if self._services.clock.monotonic_s() - self._checked_s >= RECHECK_S:
            key = await self.key()
            found_s = self._found_s
            for check in list(self._passed.values()):
                await check(key)
            self._checked_s = found_s
