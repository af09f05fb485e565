"""Files that rules of their bucket delete, and uploads that are aborted."""

import asyncio
import random
from functools import partial

from dynafs.services import Services
from dynafs.sim.aging import apply_rules, grow_old, set_rules, store_old_files
from dynafs.sim.assembling import begin_upload, put_in_parts, put_part
from dynafs.sim.client import SimClient, Target
from dynafs.sim.scenarios.conditions import SMALL_WORLD, restart_some, trouble
from dynafs.sim.scenarios.stage import LARGE, MIDDLE, Stage, expect, scenario

DAY_MS = 86_400_000
#: Seconds in which a run of the job ends.
RUN_S = 5.0
#: Times that a run is started.
RUNS = 30


async def _replace(stage: Stage, rng: random.Random, path: str) -> None:
    """Read a file, replace it at some moment, read it again, and delete it in every other case."""
    client = SimClient(stage.world, stage.history, f"client of {path}")
    target = Target("demo", path)
    await client.get(rng.choice(stage.world.names), target)
    await asyncio.sleep(rng.uniform(0, 0.1))
    await client.put(rng.choice(stage.world.names), target, f"new {path}", rng.choice([30, MIDDLE]))
    await client.get(rng.choice(stage.world.names), target)
    if rng.random() < 0.5:
        await client.delete(rng.choice(stage.world.names), target)


@scenario(SMALL_WORLD)
async def old_files_replaced_while_deleted(stage: Stage) -> None:
    """A rule deletes old files while clients replace, delete and read them, messages are late and nodes restart. What
    is new stays."""
    rng = random.Random(f"{stage.world.options.seed} aging")  # noqa: S311
    await set_rules(stage.world, stage.history, "demo")
    paths = [f"f{number}" for number in range(6)]
    for path in paths:
        expect(await stage.put("n1", path, f"old {path}", rng.choice([30, MIDDLE])), "a write fails")
    grow_old(stage.world, stage.history, "demo")
    trouble(stage, rng)
    clients = asyncio.gather(*(_replace(stage, rng, path) for path in paths))
    restarts = asyncio.create_task(restart_some(stage, rng, loses_disk=False))
    while not clients.done():
        apply_rules(stage.world, rng.choice(stage.world.names))
        await asyncio.sleep(rng.expovariate(1 / 0.02))
    await asyncio.gather(clients, restarts)


@scenario()
async def old_files_are_deleted(stage: Stage) -> None:
    """Files are gone some days after their last write, although one of their owners was away when they were written;
    younger ones stay."""
    stage.world.kill("n3")
    await store_old_files(stage.world, stage.history, "demo")
    stage.world.start("n3")
    expect(await stage.put("n1", "young", "young", LARGE), "a write fails")
    for _ in range(RUNS):
        for node in stage.world.names:
            apply_rules(stage.world, node)
        await asyncio.sleep(RUN_S)
        expect(await stage.get("n2", "hot1"), "a file cannot be read")
        if stage.last("hot1") is None:
            break
    for path in ("hot0", "hot1", "hot2", "cold/0"):
        expect(await stage.get("n2", path) and stage.last(path) is None, f"{path} is older than its rule, and there")
    expect(await stage.get("n2", "young") and stage.last("young") == "young", "a young file was deleted")


@scenario()
async def old_uploads_are_deleted(stage: Stage) -> None:
    """Clients begin uploads in parts and never complete them. After some days nothing is left of them; a younger one
    stays."""
    await set_rules(stage.world, stage.history, "demo")

    async def begin(path: str) -> str:
        target = Target("demo", path)
        upload_id, session = await stage.client.ask("n1", partial(begin_upload, target=target, value=path))
        for number in range(1, 4):
            store = partial(put_part, session=session, upload_id=upload_id, number=number, data=bytes(MIDDLE))
            await stage.client.ask("n2", store)
        return upload_id

    old = [await begin(f"old{number}") for number in range(4)]
    grow_old(stage.world, stage.history, "demo")
    young = await begin("young")
    for _ in range(2):
        for node in stage.world.names:
            apply_rules(stage.world, node)
        await asyncio.sleep(RUN_S)
    left = [await stage.client.ask("n3", partial(_parts_of, upload_id=one)) for one in (*old, young)]
    expect(left == [0, 0, 0, 0, 3], f"the uploads have {left} parts")


async def _parts_of(services: Services, upload_id: str) -> int:
    return len(await services.uploads.parts(upload_id))


@scenario()
async def clock_ahead_deletes_nothing(stage: Stage) -> None:
    """The clock of one node is a month ahead while it applies the rules. Young files stay, and as soon as the clock is
    right again, the node takes writes."""
    await set_rules(stage.world, stage.history, "demo")
    for number in range(8):
        expect(await stage.put("n1", f"f{number}", f"v{number}"), "a write fails")
    clock = stage.world.nodes["n2"].clock
    clock.offset_ms = 30 * DAY_MS
    for _ in range(3):
        apply_rules(stage.world, "n2")
        await asyncio.sleep(RUN_S)
    clock.offset_ms = 0
    for number in range(8):
        found = await stage.get("n3", f"f{number}") and stage.last(f"f{number}") == f"v{number}"
        expect(found, "a young file was deleted")
        expect(await stage.put("n2", f"f{number}", f"w{number}"), "a write fails after the clock was set right")
    expect(not stage.world.nodes["n2"].services.stamps.wrong_time_max, "the node has made stamps by its wrong clock")


@scenario(SMALL_WORLD)
async def upload_aborted_while_completed(stage: Stage) -> None:
    """One client completes an upload in parts while another one aborts it. The file is there as a whole, or not at
    all."""
    rng = random.Random(f"{stage.world.options.seed} aborts")  # noqa: S311
    for number in range(3):
        client = SimClient(stage.world, stage.history, f"sender{number}")
        nodes = rng.sample(stage.world.names, 3)
        target = Target("demo", f"f{number}")
        after_s = rng.choice([-0.05, -0.02, 0.005])
        await put_in_parts(client, stage.history, nodes, target, f"parts{number}", MIDDLE, 600, after_s)
        expect(await stage.get(nodes[0], f"f{number}"), "a file cannot be read")
