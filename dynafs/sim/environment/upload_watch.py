"""Notes which uploads were acknowledged, and which left orphans. Neither stays on a disk long enough to be polled."""

from asyncio import Future
from collections.abc import Sequence
from typing import Any

from dynafs.background.garbage_collection.orphans import Kind, mark_of
from dynafs.cluster.coordinator.forwarding import Receipt
from dynafs.cluster.membership.cluster import Cluster
from dynafs.local.ports import QueueEntry, Reference


class UploadWatch:
    """Follows all nodes of a world, across their restarts."""

    def __init__(self) -> None:
        #: the ids of the uploads, parts and copies whose commit has succeeded
        self.acknowledged: set[bytes] = set()
        #: (node, a reference that it has marked as an orphan's)
        self.orphans: list[tuple[str, Reference]] = []

    def attach(self, cluster: Cluster, publisher: Any, store: Any) -> None:
        """Wrap the methods by which a node commits uploads and marks orphans."""
        publish = publisher.publish
        update_queue = store.update_queue

        async def watched_publish(*arguments: Any, **options: Any) -> Receipt:
            receipt: Receipt = await publish(*arguments, **options)
            self.acknowledged.add(receipt.version.upload_id)
            return receipt

        def watched_update(entries: Sequence[QueueEntry]) -> Future[None]:
            # A former member keeps no orphan, and members do not keep their deletes for it.
            for entry in entries if cluster.is_member else ():
                mark = mark_of(entry)
                if entry.reference is not None and mark is not None and mark.kind is not Kind.SHARED:
                    self.orphans.append((cluster.me, entry.reference))
            updated: Future[None] = update_queue(entries)
            return updated

        publisher.publish = watched_publish
        store.update_queue = watched_update
