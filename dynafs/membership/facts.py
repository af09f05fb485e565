"""Facts that a node finds out again if their write is lost, so that nobody waits for it."""

import asyncio

from dynafs.ports import Store


def put_fact_soon(store: Store, name: str, value: bytes) -> None:
    """Start to store a fact. The store reports its own failures."""
    store.put_fact(name, value).add_done_callback(_ignore_outcome)


def _ignore_outcome(stored: "asyncio.Future[None]") -> None:
    if not stored.cancelled():
        stored.exception()
