"""Bugs in deletes that share their messages: each breaks one rule of `coordinator.batch_delete` or `bulk`."""

import asyncio
from collections.abc import Callable
from typing import Any

from dynafs.background.expiry.bucket_pass import BucketPass
from dynafs.cluster.coordinator.batch_delete import BatchDeleter
from dynafs.cluster.replica.batches import BatchService
from dynafs.cluster.replica.records import RecordService
from dynafs.core.wire.messages.records import ReadRecord
from dynafs.errors import Promised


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


async def _promise_any_record(self: BatchService, peer, request, digest):
    """Confirm a record that differs from the coordinator's."""
    try:
        return (await self._records.prepare(peer, request)).message
    except Promised:
        return None


async def _only_compare(self: BatchService, peer, request, digest):
    """Confirm a record without a promise."""
    reply = self._records.read(peer, ReadRecord(request.key), b"").message
    return reply if reply.digest == digest else None


async def _accept_at_once(self: BatchService, stored) -> None:
    """Acknowledge accepts before they are durable."""
    await asyncio.gather(*(one for one in stored if one.done()))


async def _keep_rules(self: BucketPass) -> None:
    """Delete by the rules from the start of the run."""


BATCH_PLANTS: dict[str, list[tuple[type, str, Callable[..., Any]]]] = {
    "batch-not-confirmed": [(BatchDeleter, "_confirm", _trust_own_records)],
    "batch-acked-in-part": [(RecordService, "_all_stored", _ack_despite_refusals)],
    "batch-acked-before-fsync": [(RecordService, "_all_stored", _ack_at_once)],
    "wave-not-compared": [(BatchService, "_promise", _promise_any_record)],
    "wave-not-promised": [(BatchService, "_promise", _only_compare)],
    "wave-acked-before-fsync": [(BatchService, "_all_stored", _accept_at_once)],
    "wave-by-old-rules": [(BucketPass, "_read_rules", _keep_rules)],
}
