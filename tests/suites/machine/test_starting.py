"""A machine whose disks are not all in use yet."""

import json

from tests.support.waiting import until_equal


async def test_a_new_machine_is_starting_until_its_last_disk_is_in_the_ring(box, tmp_path):
    a, b = tmp_path / "a", tmp_path / "b"
    with box.slow_disk(b):
        await box.start([a, b], event="node.started")
        assert "box is still starting" in await box.ok("ring", "status")
        code, text = await box.run("status")
        assert (code, "machine box is still starting" in text) == (1, True), text
        assert await box.readiness() == "starting"
    await until_equal("ready", box.readiness)
    (machine,) = json.loads(await box.ok("--data", b, "ring", "status", "--json"))["machines"]
    assert machine["nodes"] == ["box-1", "box-2"]


async def test_no_node_calls_its_machine_starting_once_that_has_announced_its_start(box, tmp_path):
    """A script may ask for the status as soon as the log or systemd says that the machine has started."""
    a, b = tmp_path / "a", tmp_path / "b"
    await box.start([a, b])
    await box.stop()
    with box.slow_disk(b):
        await box.start([a, b], event="node.started")
        assert "box is still starting" in await box.ok("ring", "status")
    await box.logged("machine.started")
    assert [one.starting for one in (await box.status()).machines] == [[]]
