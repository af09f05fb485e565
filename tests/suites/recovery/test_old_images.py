"""An old image of everything but `segments/` raises an alarm, however it is restored."""

import asyncio
import os
import shutil

import pytest

from dynafs.cluster.membership.rollback_watch import BUSY_S
from tests.support.live_files import copy_live, drop_attributes
from tests.support.lost_nodes import wait_for
from tests.support.stored_files import read_back, running, store

EARLY = {"early": os.urandom(100_000)}
LATE = {"late": os.urandom(100_000)}
ALARM = "lost confirmed writes"


def put_index_back(data, image):
    shutil.rmtree(data / "index")
    shutil.copytree(image / "index", data / "index")


def roll_back(data, image):
    """Restore the image as a volume manager does, which keeps the inodes and the times of files."""
    put_index_back(data, image)
    shutil.copy2(image / "position", data / "position")


def overwrite(data, image):
    roll_back(data, image)
    (data / "position").touch()


def unpack(data, image):
    (data / "position").unlink()
    roll_back(data, image)


def unpack_without_attributes(data, image):
    unpack(data, image)
    drop_attributes(data / "segments")


def take_images(cluster, label):
    return {cluster.data(name): copy_live(cluster.data(name), cluster.path / label / name) for name in cluster.names}


async def start_on(cluster, images, restore):
    for data, image in images.items():
        restore(data, image)
    await cluster.start()


async def images_before_a_write(cluster):
    """Return images of the running nodes, which then store another object in the same segments, and are killed."""
    await store(cluster, EARLY)
    if len(cluster.names) > 1:
        # While positions are being reported, one image would show that the one before it is older.
        await asyncio.sleep(4 * BUSY_S)
    images = take_images(cluster, "old")
    await store(cluster, LATE)
    await cluster.kill(*cluster.names)
    return images


@pytest.mark.parametrize(
    ("count", "restore"), [(1, overwrite), (1, unpack), (3, unpack), (3, unpack_without_attributes)]
)
async def test_one_missing_object_raises_the_alarm(tmp_path, count, restore):
    async with running(tmp_path, count) as cluster:
        await start_on(cluster, await images_before_a_write(cluster), restore)
        await wait_for(cluster, "status", ALARM)
        await read_back(cluster, EARLY)


async def test_alarm_outlasts_a_crash_and_ends_when_the_latest_index_is_back(tmp_path):
    async with running(tmp_path) as cluster:
        old = await images_before_a_write(cluster)
        latest = take_images(cluster, "latest")
        await start_on(cluster, old, roll_back)
        await cluster.kill("n1")
        await cluster.start()
        await wait_for(cluster, "status", ALARM)
        await cluster.stop()
        await start_on(cluster, latest, put_index_back)
        await read_back(cluster, EARLY | LATE)
        await wait_for(cluster, "status", "^healthy")


@pytest.mark.parametrize(("count", "restore", "is_restarted"), [(1, overwrite, False), (3, unpack, True)])
async def test_image_that_includes_the_mount_point_raises_the_alarm(tmp_path, count, restore, is_restarted):
    """An image by `cp -ax` or `rsync -aXx` has `segments/` as an empty folder, and a restore resets its attributes."""
    async with running(tmp_path, count) as cluster:
        await store(cluster, EARLY)
        await asyncio.sleep(4 * BUSY_S)
        images = take_images(cluster, "old")
        if is_restarted:
            await cluster.stop()
            await cluster.start()
        await store(cluster, LATE)
        await store(cluster, {"last": os.urandom(100_000)})
        await cluster.kill(*cluster.names)
        for data, image in images.items():
            shutil.copystat(image / "segments", data / "segments")
        await start_on(cluster, images, restore)
        await wait_for(cluster, "status", ALARM)
