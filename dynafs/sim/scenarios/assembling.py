"""Files made of chunks that are stored already: uploads in parts, and copies."""

import asyncio

from dynafs.core.files import FileName
from dynafs.sim.assembling import copy, put_in_parts
from dynafs.sim.client import SimClient, Target
from dynafs.sim.scenarios.conditions import SMALL_WORLD
from dynafs.sim.scenarios.stage import LARGE, Stage, expect, resume_jobs, scenario, stop_jobs

#: Seconds between two looks at the disks.
LOOK_EVERY_S = 0.0002
#: The number of these looks.
LOOKS_MAX = 10_000


@scenario(SMALL_WORLD)
async def upload_completed_again(stage: Stage) -> None:
    """A node completes an upload in parts, and stops before it can reply. Another client reads the file and replaces
    it; then the first client completes the upload again. What was replaced does not come back."""
    sender = SimClient(stage.world, stage.history, "sender")
    key = FileName("demo", "f").key
    upload = asyncio.create_task(
        put_in_parts(sender, stage.history, ["n1", "n2", "n3"], Target("demo", "f"), "parts", 3000, 1100)
    )
    others = [stage.world.nodes[name].store for name in ("n2", "n3")]
    for _ in range(LOOKS_MAX):
        if all(store.read_record(key) for store in others):
            break
        await asyncio.sleep(LOOK_EVERY_S)
    stage.world.kill("n1")
    expect(await stage.get("n2", "f") and stage.last("f") == "parts", "a file that two owners have cannot be read")
    expect(await stage.put("n3", "f", "newer"), "two owners of three cannot write")
    expect(await stage.get("n2", "f"), "two owners of three cannot read")
    await upload
    await stage.get("n3", "f")
    stage.world.start("n1")


@scenario()
async def copy_outlives_its_source(stage: Stage) -> None:
    """A file is copied and then deleted. Its chunks stay with the copy, though no node walks its records."""
    stop_jobs(stage, "walk")
    expect(await stage.put("n1", "old", "v", LARGE), "a write fails")
    expect(await copy(stage.client, "n2", Target("demo", "new"), "old", "copy"), "a copy fails")
    expect(await stage.client.delete("n3", Target("demo", "old")), "a delete fails")
    await asyncio.sleep(200.0)
    resume_jobs(stage)
    expect(await stage.get("n1", "new") and stage.last("new") == "copy", "a copy cannot be read without its source")
