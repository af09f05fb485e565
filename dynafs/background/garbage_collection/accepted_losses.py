"""The versions whose loss an operator has accepted. Each node notes them; their records stay as they are."""

import asyncio
from collections.abc import Iterable

from dynafs.local.ports import Facts


def is_accepted(facts: Facts, upload_id: bytes) -> bool:
    """Return whether the loss of an upload's version was accepted. Raises StoreError."""
    return bool(facts.fact(_name(upload_id)))


async def note_accepted(facts: Facts, upload_ids: Iterable[bytes]) -> None:
    """Record that the loss of these uploads' versions was accepted. Raises StoreError."""
    await asyncio.gather(*(facts.put_fact(_name(upload_id), b"1") for upload_id in upload_ids))


def _name(upload_id: bytes) -> str:
    return f"loss_accepted:{upload_id.hex()}"
