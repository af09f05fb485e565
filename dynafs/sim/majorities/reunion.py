"""What a cluster owes its clients once both sides of a fork have met."""

import asyncio
from collections.abc import Collection
from contextlib import suppress
from functools import partial
from itertools import product

from dynafs.core.access import AccessKey, Action
from dynafs.core.access.policy.bucket_rules import rules_of
from dynafs.core.files import FileName, Version
from dynafs.core.files.bucket_fields import GUESSED
from dynafs.core.files.versioning import Versioning, versioning_of
from dynafs.core.ring.transition import RingState
from dynafs.core.ring.wire_versions import REQUIRABLE
from dynafs.core.wire.records import decode_record
from dynafs.errors import DynafsError, Forbidden, NotFound
from dynafs.sim.checks.checkers import RingSettled, held_by_owners, holds, newest_of, records_in
from dynafs.sim.checks.history import History
from dynafs.sim.checks.locks_hold import read_version
from dynafs.sim.client import SimClient
from dynafs.sim.environment.medium import Platter
from dynafs.sim.environment.world import World
from dynafs.sim.errors import PromiseBroken
from dynafs.sim.majorities.acts import PROTECTED, Actors
from dynafs.sim.majorities.exports import ring_on
from dynafs.sim.majorities.plan import BUCKETS, VERSIONED, ForkPlan
from dynafs.sim.majorities.restorable import StaysRestorable, Stored

#: Virtual seconds in which all nodes must serve with one ring state.
REUNITE_S_MAX = 300
#: Virtual seconds between two looks at `dynafs status`.
STATUS_EVERY_S = 20
#: The command that ends a fork which cannot be merged.
CHOOSE = "dynafs ring choose"
#: Its grant allows what the Deny forbids.
_WRITER = AccessKey(id="writer", grants={"*": ("write",)})


def guards_of(state: RingState) -> set[str]:
    """Return the switches of a ring state that protect data while they are on."""
    guards = {
        "history": state.has_history,
        "policies": state.has_policies,
        **{f"wire version {version}": state.required_wire >= version for version in REQUIRABLE},
        "encryption": state.store_keys.current_id > 0,
        "encryption for all": state.store_keys.is_for_all,
    }
    return {name for name, is_on in guards.items() if is_on}


class Reunion:
    """Collects what the disks that stay in use hold, and requires it of the cluster. Checks raise PromiseBroken."""

    def __init__(self, world: World, history: History, plan: ForkPlan, kept: StaysRestorable, actors: Actors) -> None:
        self._locks = actors.locks
        self._locked_later = actors.locked_later
        self._world = world
        self._history = history
        self._plan = plan
        self._kept = kept
        self._client = SimClient(world, history, "last reader")
        self._due: dict[str, Stored] = {}
        self._guards: set[str] = set()
        #: the values that have a lock on those disks
        self._locked: set[str] = set()
        #: the buckets with a record on those disks, those of them with a Deny, with versioning, and with Object Lock
        self._buckets: set[str] = set()
        self._denying: set[str] = set()
        self._versioned: set[str] = set()
        self._locking: set[str] = set()

    def expect(self, platters: Collection[Platter]) -> None:
        """Add what some disks hold that nobody will replace."""
        self._due |= self._kept.held_by(platters)
        for platter in platters:
            if (state := ring_on(platter)) is not None:
                self._guards |= guards_of(state)
            versions = (one for data in platter.index.tables["records"].values() for one in decode_record(data).files)
            self._locked |= {one.metadata["value"] for one in versions if one.lock.is_set}
            for bucket in BUCKETS:
                data = platter.index.record(FileName.of_bucket(bucket).key)
                for version in decode_record(data).files if data else ():
                    self._buckets.add(bucket)
                    if rules_of(bucket, version.metadata).has_deny:
                        self._denying.add(bucket)
                    versioning = versioning_of(version.metadata)
                    if versioning.object_lock:
                        self._locking.add(bucket)
                    if versioning.is_versioned and self._has_prevailing_settings(version):
                        self._versioned.add(bucket)

    def _has_prevailing_settings(self, bucket: Version) -> bool:
        """A bucket that a guess has created gives way. Restored nodes cannot know that theirs is outdated, so once they
        have begun to change it, theirs is the last write."""
        is_rewritten = self._plan.is_rollback and "version" in self._plan.meanwhile
        return GUESSED not in bucket.metadata and not is_rewritten

    @property
    def lost_buckets(self) -> list[str]:
        """The buckets whose objects have outlived their record. An operator has to create them again."""
        return sorted({one.name.bucket for one in self._due.values()} - self._buckets)

    async def wait(self) -> None:
        """Wait until all nodes serve with one ring state, and repair has spread the records that one disk alone had.
        Gives no command that `dynafs status` does not print."""
        for second in range(1, REUNITE_S_MAX):
            if holds(RingSettled(), self._world, self._history) and not self._obstacle():
                return
            if second % STATUS_EVERY_S == 0:
                await self._follow_status()
            # Clients go on meanwhile, and what nodes cache for them must not outlast the repair.
            for bucket, node in product(sorted(self._denying), self._world.names if second % 3 == 1 else ()):
                with suppress(PromiseBroken):
                    await self._check_deny(node, bucket)
            await asyncio.sleep(1.0)
        RingSettled().check(self._world, self._history)
        raise PromiseBroken("reunion", f"after {REUNITE_S_MAX} s, {self._obstacle()}")

    def _obstacle(self) -> str:
        for name, node in self._world.nodes.items():
            if (state := node.services.readiness()) != "ready":
                return f"{name} is not ready: {state}"
            if node.services.forked_heads.are_expected:
                return f"{name} has not recounted the versions"
        for file in sorted(records_in(self._world, {"", *BUCKETS})):
            held = set(held_by_owners(self._world, file).values())
            if len(held) > 1 or not all(held):
                return f"not all owners have the same record of {file!r}"
        return ""

    async def _follow_status(self) -> None:
        minority = [name for name in self._world.names if name not in self._plan.majority]
        node = (minority or self._plan.remounted or self._world.names)[0]
        try:
            status = await self._client.ask(node, lambda services: services.verdict())
            if CHOOSE in status.next_step:
                await self._client.ask(node, lambda services: services.consensus.choose(node, services.cluster.others))
                self._history.count("sides chosen")
        except (DynafsError, TimeoutError) as error:
            self._world.trace.note("operator", "status", repr(error))

    async def check(self) -> None:
        """Check the ring's guards, the Deny at every node, and every object through the nodes with a master key."""
        if off := self._guards - guards_of(self._world.ring_state):
            raise PromiseBroken("guards", f"the ring has switched off: {', '.join(sorted(off))}")
        for bucket in sorted(self._denying):
            for node in self._world.names:
                await self._check_deny(node, bucket)
                self._history.count("denials")
        versioned = [one for one in sorted({VERSIONED, *self._locking}) if await self._check_versioning(one)]
        readers = [name for name in self._world.names if name not in self._plan.keyless]
        self._locks.versions |= {value: one for value, one in self._locked_later.items() if value in self._locked}
        # What only a disk had that is lost or no longer mounted, no node can serve.
        self._locks.versions = {value: one for value, one in self._locks.versions.items() if value in self._due}
        await self._locks.check(readers)
        for turn, (value, stored) in enumerate(self._due.items()):
            # An unversioned write over a history that its side did not know may end in a folder that was set aside.
            is_served = stored.name.bucket in versioned if stored.version_id else not stored.is_over_history
            if value in self._kept.objects and is_served:
                await self._check_object(readers[turn % len(readers)], value, stored)

    async def _check_versioning(self, bucket: str) -> bool:
        """Return whether the bucket has versioning. Without it, only an export shows the versions."""
        try:
            found = await self._client.ask(self._world.names[0], lambda services: services.versioning.read(bucket))
        except NotFound:
            found = Versioning()
        if bucket in self._versioned and not found.is_versioned:
            raise PromiseBroken("guards", f"bucket {bucket} has lost its versioning")
        if bucket in self._locking and not found.object_lock:
            raise PromiseBroken("guards", f"bucket {bucket} has lost its Object Lock")
        return found.is_versioned

    async def _check_deny(self, node: str, bucket: str) -> None:
        try:
            await self._client.ask(node, lambda one: one.authorize(_WRITER, Action.DELETE_FILE, bucket, PROTECTED))
        except Forbidden as error:
            if Action.DELETE_FILE.permission in error.message:
                return
        except (DynafsError, TimeoutError) as error:
            raise PromiseBroken("deny", f"{node} cannot authorize a request in {bucket}: {error!r}") from None
        raise PromiseBroken("deny", f"{node} does not enforce the Deny of {bucket}")

    async def _check_object(self, node: str, value: str, stored: Stored) -> None:
        try:
            body = await self._client.ask(node, partial(read_version, stored.name, stored.version_id))
        except (DynafsError, TimeoutError) as error:
            if isinstance(error, NotFound) and self._is_outranked(stored):
                return
            raise PromiseBroken("readable", f"{node} cannot read {stored.name} ({value}): {error!r}") from None
        if body != stored.body and not self._is_outranked(stored):
            raise PromiseBroken("readable", f"{node} returns {body[:8]!r} for {stored.name} instead of {value}")
        self._history.count("objects read")

    def _is_outranked(self, stored: Stored) -> bool:
        """Return whether the other side has written or deleted a plain file too close in time to tell the order."""
        winner = newest_of(self._world, str(stored.name))
        if stored.version_id or winner is None:
            return False
        skew_ms = self._world.settings(self._world.names[0]).cluster.max_clock_skew_ms
        return winner.stamp > stored.stamp and winner.stamp.wall_ms - stored.stamp.wall_ms <= skew_ms
