"""What clients do in buckets with Object Lock, on either side of a fork."""

from functools import partial

from dynafs.config.sections import DAY_S
from dynafs.core.files import FileName
from dynafs.core.files.history.changes import Amendment, SetLegalHold, SetRetention, SetTags
from dynafs.core.files.history.locks import NO_LOCK, Lock, Retention, RetentionMode
from dynafs.core.files.tags import encoded_tags
from dynafs.core.files.versioning import DefaultRetention
from dynafs.services import Services
from dynafs.sim.checks.locks_hold import Locked
from dynafs.sim.majorities.acts import PATHS, Actors, delete_file
from dynafs.sim.majorities.plan import RETAINED, VAULT

DEFAULT_DAYS = 90
#: Few, so that both sides write the same ones.
LOCKED_PATHS = PATHS[:3]
LATER_PATHS = PATHS[3:5]
LOCKED_WRITES = 4
#: One ends during the run.
RETENTIONS_S = (100, 10 * DAY_S, 10_000 * DAY_S, 10_000 * DAY_S)


class LockActors(Actors):
    """Adds the acts that set locks, and those that must not end them."""

    async def make_vault(self, bucket: str = VAULT) -> None:
        """Create a bucket with Object Lock in one request, as S3 does."""
        await self._ask(f"vault {bucket}", lambda one: one.versioning.make_locked(bucket, one.buckets.default))

    async def retain_by_default(self) -> None:
        """Create another one, and give it a default retention."""
        await self.make_vault(RETAINED)
        default = DefaultRetention(self._rng.choice(list(RetentionMode)), DEFAULT_DAYS)
        await self._ask("default", lambda one: one.versioning.set_lock(RETAINED, default))

    async def write_locked(self) -> None:
        """Write versions with a retention or a legal hold, or leave that to the bucket."""
        buckets = [VAULT, RETAINED] if "retain_by_default" in self._plan.before else [VAULT]
        for _ in range(LOCKED_WRITES):
            name = FileName(self._rng.choice(buckets), self._rng.choice(LOCKED_PATHS))
            until_ms = round(1000 * (self._world.true_s() + self._rng.choice(RETENTIONS_S)))
            locks = [Lock(legal_hold=True), *(Lock(Retention(mode, until_ms)) for mode in RetentionMode)]
            await self._write_locked(name, self._rng.choice(locks) if name.bucket == VAULT else NO_LOCK)

    async def write_unlocked(self) -> None:
        """Write versions for `lock_later`."""
        for path in (LOCKED_PATHS[0], *LATER_PATHS):
            await self._write(FileName(VAULT, path))

    async def lock_later(self) -> None:
        """Give a legal hold or a COMPLIANCE retention to the versions that have no lock."""
        until_s = round(self._world.true_s() + RETENTIONS_S[-1])
        for value, one in list(self._kept.objects.items()):
            if one.name.bucket == VAULT and one.version_id and value not in self.locks.versions:
                retain = SetRetention(one.version_id, Retention(RetentionMode.COMPLIANCE, 1000 * until_s))
                change = retain if self._rng.random() < 0.5 else SetLegalHold(one.version_id, is_on=True)
                if await self._ask(f"lock {one.name} {value}", partial(_amend, one.name, change)):
                    self.locked_later[value] = Locked(one.name, one.version_id, one.body, until_s, resists_bypass=True)

    async def tag(self) -> None:
        """Change the tags of those versions, which writes them again with the lock that this side knows."""
        for value, one in self.locked_later.items():
            change = SetTags(one.version_id, encoded_tags([("of", value)], 1))
            await self._ask(f"tag {one.name} {value}", partial(_amend, one.name, change))

    async def overwrite(self, share: float = 0.6) -> None:
        """Send unversioned PUTs and deletes to names with locked versions. A side that lacks the bucket creates it
        anew."""
        for name in sorted({one.name for one in (self.locks.standing | self.locked_later).values()}):
            if self._rng.random() >= share:
                continue
            if self._rng.random() < 0.7:
                await self._write_locked(name, NO_LOCK)
            else:
                self._kept.note_write(name)
                await self._ask(f"delete {name}", partial(delete_file, name))

    async def purge(self) -> None:
        """Try to delete the locked versions by their ids."""
        await self.locks.try_to_purge(self._entry_nodes(self._world.running))

    async def _write_locked(self, name: FileName, lock: Lock) -> None:
        called_s = self._world.true_s()
        if (written := await self._write(name, lock=lock)) is not None:
            version, body = written
            # Only the response tells whether this side's bucket has the default.
            self.locks.add(name, version, body, called_s, lock, DEFAULT_DAYS if version.lock.retention else 0)


async def _amend(name: FileName, change: Amendment, services: Services) -> None:
    await services.gateway.change(name, change)
