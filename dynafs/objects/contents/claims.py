"""Claims: an upload takes or renews references to stored chunks, and stores those again that too few nodes confirm.

Problem: a stripe counts only if all of its holders confirm. While one of them restarts, a copy of a coded file would
move every byte and triple it on disk.

Rule: wait for the holder about as long as moving the bytes would take, then move a few chunks at a time. Ask again as
soon as it is back, so that the outage bounds the time, whatever the size of the file.
"""

import asyncio
import math
from collections.abc import Sequence
from functools import partial
from itertools import islice
from typing import NamedTuple

from dynafs.cluster.admission.budget import ByteBudget
from dynafs.cluster.admission.delay import on_delay
from dynafs.cluster.coordinator.chunks import ReplicatedChunks
from dynafs.cluster.membership.cluster import Cluster
from dynafs.core.quorum import QuorumPolicy, WriteFold
from dynafs.core.ring.fragments import is_codable
from dynafs.errors import ChunkUnavailable, WriteQuorumLost
from dynafs.objects.contents.lease import LeaseTerms
from dynafs.objects.contents.references import ReferenceNotifier

#: The wait for a holder: the time of moving the chunks at this rate, up to a limit, in whole polls.
MOVE_BYTES_PER_S = 200 << 20
WAIT_S_MAX = 15.0
POLL_S = 0.1
#: What one claim moves at a time.
BATCH_BYTES = 8 << 20
BATCH_CHUNKS_MAX = 4
#: First pause before nodes are asked again that failed although they are up. It doubles.
RETRY_S = 1.0


class ChunkClaim(NamedTuple):
    """The stored chunks that an upload needs.

    key: the key of the object that the upload writes.
    chunk_size_bytes: the size of the largest chunk.
    is_renewal: whether the upload has referred to the chunks before. A missing one then means that it took too long.
    is_copy: whether the upload copies another object, and so needs no more redundancy than that object has.
    """

    key: bytes
    upload_id: bytes
    policy: QuorumPolicy
    ids: Sequence[bytes]
    chunk_size_bytes: int
    is_renewal: bool = False
    is_copy: bool = False


class Claims:
    """Makes sure that the chunks of uploads are as durable as if they had just been written."""

    def __init__(
        self,
        cluster: Cluster,
        references: ReferenceNotifier,
        chunks: ReplicatedChunks,
        sending: ByteBudget,
        terms: LeaseTerms,
    ) -> None:
        self._cluster = cluster
        self._references = references
        self._chunks = chunks
        self._sending = sending
        self._terms = terms

    async def secure(self, claim: ChunkClaim) -> None:
        """Return when each chunk has the upload's reference at W owners, or at all holders of its fragments.

        Raises WriteQuorumLost, and also ChunkUnavailable unless the claim is a renewal.
        """
        confirm = partial(
            self._references.unconfirmed, claim.key, claim.upload_id, policy=claim.policy, is_copy=claim.is_copy
        )
        if not (lacking := await confirm(claim.ids)):
            return
        now_s = self._cluster.loop.time
        wait_s = 0.0
        pause_s = RETRY_S
        on_delay.get()()
        if self._cluster.view.has_holders:
            wait_s = min(len(lacking) * claim.chunk_size_bytes / MOVE_BYTES_PER_S, WAIT_S_MAX)
        began_s = asked_s = renewed_s = now_s()
        failed = _failed_nodes(lacking)
        down: set[str] = set()
        while lacking:
            was_down = down
            down = {node for node in failed if not self._cluster.is_up(node)}
            is_due = now_s() - renewed_s > self._terms.renew_after_s
            if is_due or was_down - down or (not down and now_s() - asked_s > pause_s):
                # Chunks that are done must not be collected while the others move.
                folds = await confirm(claim.ids if is_due else list(lacking))
                lacking = {one: fold for one, fold in folds.items() if one in lacking}
                failed = _failed_nodes(lacking)
                asked_s = now_s()
                pause_s = 2 * pause_s
                renewed_s = asked_s if is_due else renewed_s
                down = {node for node in failed if not self._cluster.is_up(node)}
            if down - self._cluster.view.out and now_s() + POLL_S < began_s + wait_s:
                await asyncio.sleep(POLL_S)
            else:
                await self._move_some(claim, lacking)

    async def _move_some(self, claim: ChunkClaim, lacking: dict[bytes, WriteFold]) -> None:
        """Store the first few chunks again, and take them out of `lacking`."""
        count = min(max(BATCH_BYTES // claim.chunk_size_bytes, 1), BATCH_CHUNKS_MAX)
        moves = [self._move(claim, one, lacking.pop(one)) for one in list(islice(lacking, count))]
        for error in await asyncio.gather(*moves, return_exceptions=True):
            if error is not None:
                raise error

    async def _move(self, claim: ChunkClaim, chunk_id: bytes, fold: WriteFold) -> None:
        # For the fragments and the decoded chunk. No client can hold up this budget, so the turn comes.
        reservation = await self._sending.take(2 * claim.chunk_size_bytes, may_cut=False, timeout_s=math.inf)
        try:
            body = await self._chunks.read_without_repair(chunk_id, is_likely_coded=is_codable(claim.chunk_size_bytes))
        except BaseException as error:
            reservation.release()
            if claim.is_renewal and isinstance(error, ChunkUnavailable):
                raise WriteQuorumLost(fold.w, fold.acked, fold.failed, outcome="not_written") from None
            raise
        await self._chunks.store(chunk_id, claim.upload_id, claim.key, body, claim.policy, reservation.release)


def _failed_nodes(folds: dict[bytes, WriteFold]) -> set[str]:
    return {node for fold in folds.values() for node in fold.failed}
