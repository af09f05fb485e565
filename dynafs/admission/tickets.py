"""A request's side of the `scheduler`: whose it is, its turns, and the time that its steps take."""

import asyncio
from collections.abc import Awaitable, Coroutine, Generator, Hashable
from contextvars import ContextVar
from typing import Any, TypeVar, cast

from dynafs.admission.scheduler import Account, Scheduler
from dynafs.threads.pool import OWNER

T = TypeVar("T")

#: Of the request that a task works for; None in background jobs and for peers.
_TICKET: ContextVar["Ticket | None"] = ContextVar("ticket", default=None)


class Ticket:
    """Serves the requests of one connection, one after the other. queued_s: how long the latest has waited."""

    __slots__ = ("account", "queued_s", "scheduler")

    def __init__(self, scheduler: Scheduler) -> None:
        self.scheduler, self.queued_s = scheduler, 0.0
        #: None until the request's client is known
        self.account: Account | None = None

    def first_turn(self, client: Hashable) -> Awaitable[None] | None:
        """Note whose request it is, also for its jobs in threads. Returns like `Scheduler.turn`."""
        account = self.account = self.scheduler.account_of(client)
        OWNER.set(account)
        _TICKET.set(self)
        return None if (turn := self.scheduler.turn(account)) is None else self._wait(turn)

    async def next_turn(self) -> None:
        """Wait until the request may do a further piece of its work. Raises Overloaded."""
        if self.account is not None and (turn := self.scheduler.turn(self.account, is_piece=True)) is not None:
            await self._wait(turn)

    async def _wait(self, turn: "asyncio.Future[None]") -> None:
        began_s = self.scheduler.now_s()
        try:
            await turn
        finally:
            self.queued_s += self.scheduler.now_s() - began_s


class Metered(Coroutine[Any, Any, T]):
    """The next request of a ticket, or a part of the present one that has its own task. Each step is charged to the
    client that is known when the step ends."""

    __slots__ = ("_request", "_ticket")

    def __init__(self, ticket: Ticket, request: Coroutine[Any, Any, T], *, is_part: bool = False) -> None:
        self._ticket, self._request = ticket, request
        if not is_part:
            # A proxy sends the requests of many clients over one connection.
            ticket.account, ticket.queued_s = None, 0.0

    def send(self, value: None = None) -> Any:
        """Run one step."""
        ticket = self._ticket
        scheduler = ticket.scheduler
        began_s = scheduler.now_s()
        try:
            return self._request.send(value)
        finally:
            took_s = scheduler.now_s() - began_s
            scheduler.spent_s += took_s
            if ticket.account is not None:
                ticket.account.used_s += took_s

    __next__ = send

    def throw(self, *error: Any) -> Any:
        """Run a step that begins with an exception, which is too rare to be charged."""
        try:
            return self._request.throw(*error)
        finally:
            del error  # its traceback refers to this frame

    def close(self) -> None:
        """End the request."""
        self._request.close()

    def __await__(self) -> Generator[Any, None, T]:
        return cast("Generator[Any, None, T]", self)


async def next_turn() -> None:
    """Let other clients go first before a further part of a long request. Raises Overloaded."""
    if (ticket := _TICKET.get()) is not None:
        await ticket.next_turn()


def is_shared() -> bool:
    """Return whether others would wait for the steps of the current request, which should then be short."""
    return (ticket := _TICKET.get()) is not None and ticket.scheduler.is_shared


def charged(part: Coroutine[Any, Any, T]) -> Coroutine[Any, Any, T]:
    """Return work for another task that is charged to the current request."""
    return part if (ticket := _TICKET.get()) is None else Metered(ticket, part, is_part=True)


def used_s() -> float:
    """Return a count of seconds that grows by what the current request's client is charged."""
    return 0.0 if (ticket := _TICKET.get()) is None or ticket.account is None else ticket.account.used_s
