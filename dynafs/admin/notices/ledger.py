"""What every node knows about the targets that get the status, and how two nodes come to know the same."""

import asyncio
import hashlib
from collections.abc import Callable, Iterable
from contextlib import suppress

import msgspec

from dynafs.api.notifications import StatusMessage
from dynafs.cluster.membership.cluster import Cluster
from dynafs.cluster.membership.facts import put_fact_soon
from dynafs.cluster.membership.reports import ask_report, report_answer
from dynafs.core.wire.messages.operations import Report, ShareLedger, decode_report
from dynafs.errors import DynafsError
from dynafs.local.peers.dispatcher import Dispatcher
from dynafs.local.ports import Answer, Store
from dynafs.objects.catalog.targets import StatusTargets
from dynafs.objects.events.pages import Backlog

LEDGER_FACT = "status_ledger"


class Told(msgspec.Struct, frozen=True):
    """The latest change of status for one target.

    problems: the fingerprints of the status's problems.
    waiting: the message about the change, until the target has accepted it.
    error: why the target has not accepted it.
    """

    deliveries: int = 0
    revision: int = 0
    verdict: str = ""
    problems: tuple[str, ...] = ()
    waiting: StatusMessage | None = None
    error: str = ""

    @property
    def rank(self) -> tuple[int, int, bytes]:
        """The higher one wins. After a split of the network, that is the side that has reached the target."""
        return self.deliveries, self.revision, msgspec.msgpack.encode(self)


class _State(msgspec.Struct, frozen=True):
    chosen: StatusTargets = StatusTargets()
    told: dict[str, Told] = {}


class _Reply(msgspec.Struct, frozen=True):
    """A peer's reply in an exchange of ledgers.

    sender: the node that the peer regards as the sender, or None if the peer cannot send messages.
    state: the peer's state, or None if it matches the digest in the request.
    """

    sender: str | None
    state: _State | None


class Ledger:
    """This node's copy. It lives in memory and is written behind, because the disk may be what has failed."""

    def __init__(self, cluster: Cluster, store: Store, on_change: Callable[[], None]) -> None:
        self._cluster = cluster
        self._store = store
        self._on_change = on_change
        self._state = _State()
        with suppress(msgspec.DecodeError):  # there is none, or a peer replaces it
            self._state = msgspec.msgpack.decode(store.fact(LEDGER_FACT) or b"", type=_State)
        #: the node to which this one left the last check, or this one
        self.sender = ""
        #: false while this node cannot take the verdict; its peers then pass it over
        self.can_send = True

    def register(self, dispatcher: Dispatcher) -> None:
        """Answer peers that compare their copy with this one."""
        dispatcher.register(ShareLedger, lambda _, request, body: self._serve(request, body))

    @property
    def chosen(self) -> StatusTargets:
        """The targets that get the status."""
        return self._state.chosen

    def told(self, name: str) -> Told:
        """Return the latest change for a target."""
        return self._state.told.get(name, Told())

    def backlog(self, name: str) -> Backlog:
        """Return the changes that wait for a target."""
        told = self.told(name)
        if told.waiting is None:
            return Backlog()
        times_ms = [*(one.unix_ms for one in told.waiting.missed), told.waiting.unix_ms]
        return Backlog(events=len(times_ms), oldest_unix_ms=times_ms[0], last_error=told.error)

    def choose(self, chosen: StatusTargets) -> None:
        """Take the targets, unless later ones are known."""
        self._merge(_State(chosen))

    def note(self, name: str, told: Told) -> None:
        """Take a change of what `told` has returned."""
        self._merge(_State(told={name: msgspec.structs.replace(told, revision=told.revision + 1)}))

    async def share(self, nodes: Iterable[str]) -> list[str]:
        """Merge copies with nodes. Return the `sender` of each that answers and can send."""
        senders = await asyncio.gather(*map(self._share, nodes))
        return [one for one in senders if one is not None]

    async def _share(self, node: str) -> str | None:
        try:
            reply = await ask_report(self._cluster, node, ShareLedger(self._digest()), _Reply)
            if reply.state is not None:
                self._merge(reply.state)
                if reply.state != self._state:
                    await self._cluster.call(node, ShareLedger(self._digest()), msgspec.msgpack.encode(self._state))
        except DynafsError:
            return None
        return reply.sender

    def _serve(self, request: ShareLedger, body: bytes | bytearray) -> Answer[Report]:
        if body:
            self._merge(decode_report(body, _State))
        reply = _Reply(
            self.sender if self.can_send else None, None if request.digest == self._digest() else self._state
        )
        return report_answer(reply)

    def _digest(self) -> bytes:
        return hashlib.sha256(msgspec.msgpack.encode(self._state)).digest()

    def _merge(self, other: _State) -> None:
        chosen = max(self.chosen, other.chosen, key=lambda one: one.stamp)
        told = {
            name: max(self.told(name), other.told.get(name, Told()), key=lambda one: one.rank) for name in chosen.stored
        }
        if (state := _State(chosen, told)) != self._state:
            self._state = state
            with suppress(DynafsError):
                put_fact_soon(self._store, LEDGER_FACT, msgspec.msgpack.encode(state))
            self._on_change()
