"""Expiry leaves exactly the versions that a plain model keeps, among objects whose histories differ."""

import asyncio
from random import Random
from typing import NamedTuple

import pytest

from dynafs.core.files.lifecycle import Lifecycle, LifecycleRule
from tests.support.versioned_world import BUCKET, run_with_bucket
from tests.support.world_steps import run_job

pytestmark = pytest.mark.everyday

PATHS = ("a/1", "a/2", "a/3", "b/1", "b/2", "b/3", "c/1")
#: The days on which clients write, and that on which the rules are applied. No age is near a rule's limit.
WRITE_DAYS = (0, 10, 20)
LAST_DAY = 30
#: (keep_noncurrent, noncurrent_days)
LIMITS = ((1, None), (3, None), (None, 15), (1, 25), (2, 15))


class Written(NamedTuple):
    version_id: str
    day: int


def kept(history, keep_noncurrent, noncurrent_days):
    """Return the ids of the versions that stay. history: of one object, newest first."""
    ids = [history[0].version_id]
    for newer, version in enumerate(history[1:]):
        replaced_day = history[newer].day
        if newer < (keep_noncurrent or 0) or LAST_DAY - replaced_day < (noncurrent_days or 0):
            ids.append(version.version_id)
    return ids


@pytest.mark.parametrize("seed", range(len(LIMITS)))
def test_each_object_keeps_its_own_newest_and_youngest_versions(seed, monkeypatch):
    """Pages and ranges are so short that they end within and between the objects."""
    random = Random(seed)
    monkeypatch.setattr("dynafs.background.expiry.pauses.START_HOLD_S", 0)
    monkeypatch.setattr("dynafs.background.expiry.versions.PAGE_VERSIONS", (3, 512)[seed % 2])
    monkeypatch.setattr("dynafs.background.expiry.versions.SLICE_RECORDS", (1024, 1024, 2)[seed % 3])
    limits = {"a/": LIMITS[seed], "b/": LIMITS[seed - 2]}

    async def check(bucket):
        await bucket.switch()
        histories = {path: [] for path in PATHS}
        for day in WRITE_DAYS:
            for path in (*(PATHS if day == 0 else ()), *random.choices(PATHS, k=9)):
                is_delete = histories[path] and random.random() < 0.2
                version = await (bucket.delete(path) if is_delete else bucket.put(path))
                histories[path].insert(0, Written(version.version_id, day))
            bucket.world.sleep(days=10)
            if day == WRITE_DAYS[-2]:
                rules = tuple(
                    LifecycleRule(id=prefix, prefix=prefix, keep_noncurrent=keep, noncurrent_days=days)
                    for prefix, (keep, days) in limits.items()
                )
                await bucket.services.lifecycle.set(BUCKET, Lifecycle(rules))
                await asyncio.sleep(1)
        await run_job(bucket.services.lifecycle.job)

        left = {path: [] for path in PATHS}
        for listed in (await bucket.versions())[0]:
            left[listed.path].append(listed.version.version_id)
        expected = {path: kept(histories[path], *limits.get(path[:2], (100, None))) for path in PATHS}
        assert left == expected
        assert sum(map(len, left.values())) < sum(map(len, histories.values())), "this seed tests nothing"

    run_with_bucket(check, nodes=1, n=1, r=1, w=1)
