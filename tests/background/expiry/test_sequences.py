"""Whatever a user sets, cancels, pauses and resumes, expiry deletes only what the last chosen rules call due.

A simulated node runs seeded sequences. The user keeps their own account of the rules, which shares no code with the
node's, and compares the bucket with it after every step.
"""

import asyncio
import math
from random import Random

import pytest

from dynafs.core.files.lifecycle import DAY_MS, Lifecycle
from tests.support.simulated.expiry import deleted, on_one_node, order, purge
from tests.support.versioned_world import Bucket

#: No prefix includes another, so each clause waits by itself.
PREFIXES = ("a/", "b/")
NEVER = math.inf
#: A greater value deletes less.
VALUES = {"expire_days": (3, 30, 3650, NEVER), "keep_noncurrent": (1, 3, NEVER), "abort_uploads_days": (1, 7, NEVER)}
STEPS = 40


class User:
    """chosen: {(prefix, field): value}. in_force: the same without the changes that wait."""

    def __init__(self, cluster, seed):
        self.cluster = cluster
        self.bucket = Bucket(cluster.world)
        self.lifecycle = cluster.services.lifecycle
        self.random = Random(seed)
        self.chosen = {(prefix, field): NEVER for prefix in PREFIXES for field in VALUES}
        self.in_force = dict(self.chosen)
        self.is_paused = True
        self.seen = {prefix: [] for prefix in PREFIXES}

    async def set(self):
        clauses = self.random.sample(list(self.chosen), self.random.randint(1, 4))
        await self.choose({(prefix, field): self.random.choice(VALUES[field]) for prefix, field in clauses})

    async def choose(self, changes):
        self.chosen |= changes
        rules = Lifecycle.of(await self.cluster.services.bucket_settings.read("demo"))
        for (prefix, field), value in changes.items():
            self.in_force[prefix, field] = max(self.in_force[prefix, field], value)
            rules = rules.changed(prefix, **{field: None if value == NEVER else value})
        await self.lifecycle.set("demo", rules)

    async def cancel(self):
        await self.lifecycle.set("demo", (await self.lifecycle.waits.show("demo")).earlier)
        self.chosen = dict(self.in_force)

    async def pause(self):
        await order(self.cluster, "lifecycle", "pause")
        await asyncio.sleep(1)
        await self.check()
        self.is_paused = True

    async def resume(self):
        self.is_paused = False
        await order(self.cluster, "lifecycle", "resume")

    async def pause_within_a_run(self):
        await self.pause()
        await self.write()
        before = deleted(self.cluster)
        await self.resume()
        for _ in range(100):
            if deleted(self.cluster) == before:
                await asyncio.sleep(0.001)
        await self.pause()

    async def let_days_pass(self):
        self.cluster.world.sleep(self.random.choice([2, 10, 40]))
        self.in_force = dict(self.chosen)
        self.lifecycle.job.run_soon()

    async def write(self):
        prefix = self.random.choice(PREFIXES)
        for _ in range(12):
            self.seen[prefix].insert(0, await self.bucket.put(f"{prefix}f"))

    async def remove_newest_versions(self):
        for prefix, versions in self.seen.items():
            while len(versions) > 3:
                await purge(self.cluster, f"{prefix}f", versions.pop(0).version_id)

    async def check(self):
        """Compare the versions with those that were last seen. Only expiry adds delete markers."""
        for prefix, before in self.seen.items():
            now = [one.version for one in (await self.bucket.versions(prefix))[0]]
            if now and now[0].is_marker and not before[0].is_marker:
                age_days = (now[0].modified_ms - before[0].modified_ms) / DAY_MS
                assert not self.is_paused
                assert age_days >= self.in_force[prefix, "expire_days"]
                before.insert(0, now[0])
            left = {one.version_id for one in now}
            for newer, version in enumerate(before):
                if version.version_id not in left:
                    assert not self.is_paused
                    assert newer > self.in_force[prefix, "keep_noncurrent"]
            self.seen[prefix] = now


WEIGHTS = {
    User.set: 4,
    User.cancel: 3,
    User.pause: 1,
    User.resume: 3,
    User.pause_within_a_run: 2,
    User.let_days_pass: 3,
    User.write: 1,
    User.remove_newest_versions: 3,
}


@pytest.mark.parametrize("seed", range(12))
def test_nothing_is_deleted_unless_the_last_chosen_rules_call_it_due(seed, monkeypatch):
    monkeypatch.setattr("dynafs.background.expiry.pauses.START_HOLD_S", 0)

    async def test(cluster):
        await cluster.fill_versioned("demo", [])
        user = User(cluster, seed)
        await user.choose({(prefix, field): VALUES[field][1] for prefix, field in user.chosen})
        steps = user.random.choices(list(WEIGHTS), list(WEIGHTS.values()), k=STEPS)
        for step in (User.let_days_pass, User.pause_within_a_run, *steps, User.resume):
            await step(user)
            # Long enough for the run that follows a change of rules.
            await asyncio.sleep(12)
            await user.check()
        assert deleted(cluster), "this seed tests nothing"

    on_one_node(test)()
