"""Tells all nodes when the rules of a bucket have changed, so that they need not wait for their next run.

Any change of the settings of a bucket with rules counts, through whichever API it came. Nothing depends on the message:
a node that misses it, or is too old for it, applies the rules by its schedule.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress

from dynafs.catalog.bucket_settings import BucketSettings
from dynafs.errors import DynafsError
from dynafs.files.lifecycle import NO_RULES, Lifecycle
from dynafs.jobs.tasks import BoundedTasks
from dynafs.membership.cluster import Cluster
from dynafs.peers.dispatcher import Dispatcher
from dynafs.ports import Answer
from dynafs.wire.messages.lifecycle import ApplyRules
from dynafs.wire.messages.message import Stored

#: Changes within this time start one run.
DELAY_S = 10.0
#: Buckets whose changes wait. Further ones are left to the schedule.
BUCKETS_MAX = 1000


class RuleChanges:
    """Sends and receives the changes for one node."""

    def __init__(self, cluster: Cluster, settings: BucketSettings, on_change: Callable[[], None]) -> None:
        self._cluster, self._settings, self._on_change = cluster, settings, on_change
        #: the buckets whose new rules this node has yet to apply, an ordered set
        self.pending: dict[str, None] = {}
        self._delayed: set[str] = set()
        self.tasks = BoundedTasks("changes of lifecycle rules", BUCKETS_MAX)
        settings.observers.append(self._on_settings)

    def register(self, dispatcher: Dispatcher) -> None:
        """Register the handler."""
        dispatcher.register(ApplyRules, lambda _, request, _body: self._receive(request.bucket))

    def _receive(self, bucket: str) -> Answer[Stored]:
        if len(self.pending) < BUCKETS_MAX:
            self.pending[bucket] = None
        self._on_change()
        return Answer(Stored())

    def _on_settings(self, bucket: str) -> None:
        if bucket not in self._delayed and not self.tasks.is_full:
            self._delayed.add(bucket)
            self.tasks.begin(self._announce(bucket))

    async def _announce(self, bucket: str) -> None:
        cluster = self._cluster
        await asyncio.sleep(DELAY_S)
        self._delayed.remove(bucket)
        with suppress(DynafsError):
            if Lifecycle.of(await self._settings.read(bucket)) != NO_RULES:
                others = [node for node in cluster.required if cluster.supports(node, ApplyRules, unknown="old")]
                await cluster.ask_all([cluster.me, *others], ApplyRules(bucket))
