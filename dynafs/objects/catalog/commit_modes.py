"""Makes a member's commits follow the current versioning and Object Lock configuration of their bucket.

Members cache this configuration. A commit that followed an outdated one could overwrite an object's history, or leave a
version unlocked. So the configuration changes only by a switch, which one node leads (see `versioning`) and in which
every member takes part:

- While the bucket's record is marked as switching, commits that read the record wait.
- When the leading node asks it to drain, the member drops the bucket from its cache and waits for its commits in
  flight. It then replies with a hybrid time above the stamps that it has issued.
- If the mark stays too long, a waiting commit removes it, since the leading node may have crashed. That is always safe:
  a switch that is still running only has to start again.
"""

import asyncio
from contextlib import suppress

from msgspec.structs import replace

from dynafs.cluster.coordinator.commit_gate import CommitGate
from dynafs.cluster.coordinator.sender import without_sender
from dynafs.cluster.jobs.tasks import SharedTasks
from dynafs.cluster.membership import DiskHistory, RingRegister
from dynafs.cluster.membership.cluster import Cluster
from dynafs.cluster.replica.stamps import StampSource
from dynafs.core.files.versioning import UNVERSIONED, VERSIONING, Versioning
from dynafs.core.wire.messages.operations import DrainCommits, Drained
from dynafs.core.wire.ring import decode_ring_state
from dynafs.errors import BucketInUse, NotFound, PreconditionFailed, QuorumError, WriteQuorumLost
from dynafs.local.observe.events import get_logger
from dynafs.local.peers.dispatcher import Dispatcher
from dynafs.local.ports import Answer
from dynafs.objects.catalog.bucket_settings import BucketSettings
from dynafs.objects.catalog.buckets import Buckets

log = get_logger()

#: Between reads of a bucket that is being switched.
POLL_S = 0.02


class CommitModes:
    """Looks up a bucket's versioning configuration for the `CommitGate`, and drains commits for a switch.

    A commit never gets a configuration that a completed switch has replaced.
    """

    def __init__(
        self,
        cluster: Cluster,
        buckets: Buckets,
        settings: BucketSettings,
        gate: CommitGate,
        stamps: StampSource,
        register: RingRegister,
        disk: DiskHistory,
    ) -> None:
        self._cluster = cluster
        self._buckets = buckets
        self._settings = settings
        self._gate = gate
        self._stamps = stamps
        self._register = register
        self._disk = disk
        self._reads = SharedTasks[tuple[int, Versioning]]()
        gate.look_up = self._for_commit
        gate.forget = buckets.drop
        # A virtual machine that is reverted to a snapshot gets its old cache back, too.
        disk.observe(buckets.drop_all)
        disk.observe(settings.drop_all)

    def register(self, dispatcher: Dispatcher) -> None:
        """Register the handler for `DrainCommits`, which a node sends while it switches a bucket's configuration."""
        dispatcher.register(DrainCommits, lambda peer, request, body: self._drain(peer, request.bucket, bytes(body)))

    async def _drain(self, peer: str, bucket: str, ring_state: bytes) -> Answer[Drained]:
        await self._register.learn(decode_ring_state(ring_state), peer)
        # Until then, this node does not know whether it has lost a disk.
        self._register.check_reliable()
        self._buckets.drop(bucket)
        try:
            async with asyncio.timeout(self._cluster.limits.handler_s):
                await self._gate.drain(bucket)
        except TimeoutError:
            raise BucketInUse(bucket) from None
        await self._stamps.rewind()
        time = self._stamps.peek()
        state = self._cluster.view.state
        unknown_before = max(self._disk.lost_before, self._stamps.wrong_time_max)
        if state.out:
            # Those cannot name their last stamps, but what they have written is here.
            out_ms = max(state.away[node].since_ms for node in state.out)
            time = max(time, self._stamps.above_stored())
            unknown_before = max(unknown_before, self._stamps.stored_before_start(out_ms))
            if self._stamps.stored_max >= self._stamps.highest_time():
                unknown_before = max(unknown_before, self._stamps.stored_max + 1)
        return Answer(Drained(time, unknown_before, state.version))

    async def _for_commit(self, bucket: str) -> Versioning:
        while (versioning := self._buckets.cached_versioning(bucket)) is None:
            drops, versioning = await self._reads.run(bucket, self._read_for_commit)
            # A drain during the read has not seen this commit.
            if drops == self._buckets.drops:
                break
        return versioning

    async def _read_for_commit(self, bucket: str) -> tuple[int, Versioning]:
        drops = self._buckets.drops
        try:
            with without_sender():  # other requests share this task
                return drops, await self.settled(bucket)
        except NotFound:
            if self._cluster.view.state.has_history:
                raise  # it could be created with Object Lock while the commit is in flight
            return drops, UNVERSIONED
        except QuorumError as error:
            raise WriteQuorumLost(error.needed, error.answered, error.failures, "not_written") from error

    async def settled(self, bucket: str) -> Versioning:
        """Wait until no switch is in progress, and return the bucket's versioning configuration.

        A switch that takes too long is rolled back, because the node that leads it may have crashed.
        Raises NotFound, BucketClosing, QuorumError.
        """
        loop = self._cluster.loop
        deadline_s = loop.time() + self._cluster.limits.handler_s
        while True:
            state = await self._buckets.read(bucket)
            versioning = state.versioning
            if not versioning.switch_id:
                if versioning.is_versioned:
                    # Deletes add markers here, so they must not pass a deletion of the bucket either.
                    await self._buckets.check_open(bucket, state)
                return versioning
            if loop.time() < deadline_s:
                await asyncio.sleep(POLL_S)
            else:
                await self.roll_back(bucket, versioning)

    async def roll_back(self, bucket: str, switching: Versioning) -> None:
        """Cancel a switch, so that the bucket keeps its previous configuration. Do nothing if the switch has ended.

        switching: the configuration as it was read, with the id of the switch to cancel.
        Raises NotFound, BucketClosing, QuorumError.
        """
        with suppress(PreconditionFailed), without_sender():
            await self._settings.swap(bucket, VERSIONING, switching.setting, replace(switching, switch_id="").setting)
            log.info("bucket.switch_rolled_back", bucket=bucket)
