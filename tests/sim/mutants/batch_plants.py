"""Bugs in deletes that share their messages: each breaks one rule of `coordinator.batch_delete`."""

from collections.abc import Callable
from typing import Any

from dynafs.coordinator.batch_delete import BatchDeleter
from dynafs.replica.records import RecordService


async def _trust_own_records(self: BatchDeleter, *_: object) -> set[int]:
    """Delete by this node's records, without asking another owner."""
    return set()


async def _ack_despite_refusals(self: RecordService, stored, refusals) -> None:
    """Acknowledge a batch of which a promise has kept out a tombstone."""
    await stored


async def _ack_at_once(self: RecordService, stored, refusals) -> None:
    """Acknowledge a batch before it is durable."""
    if refusals:
        raise refusals[0]


BATCH_PLANTS: dict[str, list[tuple[type, str, Callable[..., Any]]]] = {
    "batch-not-confirmed": [(BatchDeleter, "_confirm", _trust_own_records)],
    "batch-acked-in-part": [(RecordService, "_all_stored", _ack_despite_refusals)],
    "batch-acked-before-fsync": [(RecordService, "_all_stored", _ack_at_once)],
}
