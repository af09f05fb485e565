"""Starting a machine on one data directory, and keeping a file there."""

import os

BODY, OTHER_USER = os.urandom(300_000), 65534


async def start(box, data):
    await box.start([data], event="node.login")


async def store(box, name="file", body=BODY):
    async with box.client() as client:
        await client.put("bucket", name, body)


async def read(box):
    async with box.client() as client:
        return await client.get("bucket", "file")
