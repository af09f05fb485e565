"""The queue for the keys of sealed bodies. Deriving one takes about 0.1 s and 64 MiB, so a node does one at a time."""

import asyncio
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from weakref import WeakValueDictionary

from dynafs.core.access import AccessKey, Right
from dynafs.core.access.minio.sealing import derive_key
from dynafs.errors import Overloaded
from dynafs.http.access.callers import Caller
from dynafs.local.threads.pool import Pool

#: Calls under way at one node: of all operators, of all other users, and of each of those.
OPERATORS_CALLS_MAX = 64
USERS_CALLS_MAX = 256
USER_CALLS_MAX = 16
_THREAD = Pool("derivation", 1)


class Derivations:
    """Bounds the calls, and serves their callers in turn. All who are no operators together count as one of them."""

    def __init__(self) -> None:
        self._calls = Counter[str]()
        self._turn_of = WeakValueDictionary[str, asyncio.Lock]()
        self._users_turn = asyncio.Lock()
        self._thread = asyncio.Lock()

    @contextmanager
    def place(self, key: AccessKey) -> Iterator[None]:
        """Count a call during the block, so that the bodies of those that wait have a bound. Raises Overloaded."""
        limits = {"all operators": OPERATORS_CALLS_MAX}
        if not key.allows(Right.OPERATE):
            limits = {"all users": USERS_CALLS_MAX, f"the key {key.id}": USER_CALLS_MAX}
        for who, calls_max in limits.items():
            if self._calls[who] >= calls_max:
                raise Overloaded(f"{calls_max} admin calls of {who} are under way", is_clients_fault=True)
        self._calls += Counter(limits.keys())
        try:
            yield
        finally:
            self._calls -= Counter(limits.keys())

    async def key_of(self, caller: Caller, salt: bytes) -> bytes:
        """Return the key of a caller's messages with this salt."""
        own_turn = self._turn_of.setdefault(caller.key.id, asyncio.Lock())
        async with own_turn, nullcontext() if caller.key.allows(Right.OPERATE) else self._users_turn:
            await self._thread.acquire()
            try:
                derived = _THREAD.run(derive_key, caller.secret.encode(), salt)
            except BaseException:
                self._thread.release()
                raise
            # The thread goes on if the client leaves, so the next one must still wait for it.
            derived.add_done_callback(lambda _: self._thread.release())
            return await asyncio.shield(derived)
