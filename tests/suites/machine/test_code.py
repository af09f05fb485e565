"""The erasure code on the disks of one machine."""

import os


async def test_coded_files_outlast_a_disk_of_the_only_machine(box, mounts):
    disks, body = [mounts.disk(name) for name in "abcd"], os.urandom(9 << 20)
    await box.start(disks)
    await box.settled(4)
    plan = await box.ok("ring", "stage", "code", "4+2")
    assert "then: data survives the loss of any 1 disk, but not of a machine" in plan
    await box.ok("ring", "commit", "--yes")
    await box.settled(4)
    async with box.client() as client:
        await client.put("bucket", "large", body)
    await box.ok("ring", "transfers", "--wait-converted")
    assert sum(one.slots > 0 for one in (await box.status()).nodes) == 4

    mounts.unmount(disks[1])
    await box.logged("machine.disk_unusable", path=str(disks[1]))
    async with box.client() as client:
        assert await client.get("bucket", "large") == body
