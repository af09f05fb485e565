"""Explanation of one file: its owners, the copies they hold, the reasons, and what repair will do next."""

import asyncio
from collections.abc import Sequence

from dynafs.api.operating.placement import BadCopy, Explanation, NodeCopy
from dynafs.catalog.buckets import Buckets
from dynafs.contents.files import FileReader
from dynafs.contents.references import all_chunk_ids
from dynafs.errors import DynafsError, NotFound, ReadQuorumLost, failure_code
from dynafs.files import FileName, Record
from dynafs.files.version import EMPTY
from dynafs.membership.cluster import Cluster
from dynafs.operations.copies import CopyInspector
from dynafs.quorum import QuorumPolicy
from dynafs.ring import file_hash, partition_of
from dynafs.wire.messages import CountHints, ReadRecord
from dynafs.wire.records import decode_record

#: Bad chunk copies listed by name; all are counted.
NAMED_MAX = 50


class Explainer:
    """Reads one file's state on all nodes that may hold copies, without changing anything."""

    def __init__(self, cluster: Cluster, buckets: Buckets, files: FileReader, inspector: CopyInspector) -> None:
        self._cluster, self._buckets, self._files, self._inspector = cluster, buckets, files, inspector

    async def explain(self, name: FileName) -> Explanation:
        """Return the explanation. Nodes that do not answer are part of it; no error is raised for them."""
        try:
            policy = await self._buckets.quorum_of(name)
        except (NotFound, ReadQuorumLost):
            policy = self._buckets.own_quorum
        place = file_hash(name.key)
        holders = self._cluster.possible_holders(place)
        records = await asyncio.gather(*(self._record(node, name.key) for node in holders))
        kept = await asyncio.gather(*(self._hints(node, name.key) for node in holders))
        merged = EMPTY
        for record in records:
            merged = merged.merge(record) if isinstance(record, Record) else merged
        merged = merged.resolved()
        partition = partition_of(place, self._cluster.ring.partition_count)
        explanation = Explanation(
            self._cluster.me, name.bucket, name.path, partition, versions=[str(stamp) for stamp in merged.stamps]
        )
        explanation.deleted = bool(merged.versions) and not merged.files
        owners = self._cluster.owners(place)
        for node, record, keeps_for in zip(holders, records, kept, strict=True):
            view = NodeCopy(node, "owner" if node in owners else "fallback", self._cluster.is_up(node), "")
            view.state = record if isinstance(record, str) else _state(record, merged, is_owner=node in owners)
            view.versions = [] if isinstance(record, str) else [str(stamp) for stamp in record.stamps]
            view.keeps_for = keeps_for
            explanation.nodes.append(view)
        await self._add_chunks(name, merged, explanation)
        quorum = policy.at(self._cluster.view.reading_ring.n)
        explanation.next_steps = list(_next_steps(explanation, quorum, len(merged.files)))
        return explanation

    async def _record(self, node: str, key: bytes) -> Record | str:
        try:
            return decode_record((await self._cluster.call(node, ReadRecord(key, whole=True))).body)
        except DynafsError as error:
            return failure_code(error)

    async def _hints(self, node: str, key: bytes) -> dict[str, int]:
        try:
            answer = await self._cluster.call(node, CountHints(key))
        except DynafsError:
            return {}
        return {target: count for target, (count, _, _) in answer.message.targets.items()}

    async def _add_chunks(self, name: FileName, merged: Record, explanation: Explanation) -> None:
        for version in merged.files:
            try:
                async for ids in all_chunk_ids(self._files, name.key, version):
                    await self._count(ids, explanation)
            except DynafsError as error:
                explanation.bad_copies.append(BadCopy("manifest", "all", error.message))

    async def _count(self, ids: Sequence[bytes], explanation: Explanation) -> None:
        for one in await self._inspector.whereabouts(ids):
            explanation.chunk_count += 1
            for node, state in one.copies.items():
                explanation.chunk_copies[state] = explanation.chunk_copies.get(state, 0) + 1
                if state != "present" and len(explanation.bad_copies) < NAMED_MAX:
                    explanation.bad_copies.append(BadCopy(one.chunk_id.hex(), node, state))


def _state(record: Record, merged: Record, *, is_owner: bool) -> str:
    if not record.versions:
        return "missing" if is_owner and merged.versions else "nothing"
    return "current" if record.stamps == merged.stamps else "stale"


def _next_steps(explanation: Explanation, policy: QuorumPolicy, files: int) -> list[str]:
    """Return what repair will do next, and what it cannot do."""
    owners = [view for view in explanation.nodes if view.role == "owner"]
    steps = []
    answering = sum(view.state in ("current", "stale", "missing", "nothing") for view in owners)
    if answering < policy.r and not policy.is_available:
        steps.append(f"{answering} of {len(owners)} owners answer, but reads need {policy.r}: reads fail for now.")
    for view in owners:
        holders = [one.node for one in explanation.nodes if view.node in one.keeps_for]
        if not view.is_up:
            kept = f"{', '.join(holders)} will send it their hints" if holders else "anti-entropy will update it"
            steps.append(f"{view.node} is down: {kept} when it is up again.")
        elif view.state in ("stale", "missing"):
            steps.append(f"{view.node} is stale: the next read, or anti-entropy, will update it.")
        elif holders:
            steps.append(f"{', '.join(holders)} now send their hints to {view.node}.")
    lacking = dict.fromkeys(bad.node for bad in explanation.bad_copies if bad.state in ("missing", "quarantined"))
    steps += [f"{node} lacks good copies of chunks: the next read, or anti-entropy, repairs them." for node in lacking]
    if files > 1:
        steps.append(f"{files} concurrent versions exist until one is written with the context of a GET.")
    if explanation.deleted:
        steps.append("the tombstone is removed when its grace period is over and every owner has it.")
    return steps or [
        f"nothing: {'all owners have complete copies' if explanation.versions else 'no node has this file'}."
    ]
