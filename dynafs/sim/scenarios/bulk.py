"""Records in bulk: the shortcuts of a census, a refill and a join."""

import asyncio

from dynafs.core.files import FileName
from dynafs.core.ring import file_hash
from dynafs.core.ring.change import Change
from dynafs.core.ring.transition import Step
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.scenarios.ring import change, settled
from dynafs.sim.scenarios.stage import Stage, expect, resume_jobs, scenario, stop_jobs, until
from dynafs.sim.scenarios.transfers import DISTANT

HEALERS = ("anti-entropy", "walk", "handoff")
PATHS = [f"f{number:02}" for number in range(24)]


def _records(stage: Stage, node: str) -> dict[bytes, bytes]:
    return dict(stage.world.nodes[node].platter.index.tables["records"])


async def _fill(stage: Stage) -> None:
    """Write small files to n1, n2 and n3, and stop all repairs."""
    for path in PATHS:
        expect(await stage.put("n1", path, path), "a write fails with all nodes up")
    await until(lambda: _records(stage, "n1") == _records(stage, "n2") == _records(stage, "n3"), poll_s=0.01)
    stop_jobs(stage, *HEALERS)


def _replace_disk(stage: Stage, node: str) -> None:
    stage.world.kill(node)
    stage.world.nodes[node].replace_disk()
    stage.world.start(node)
    stop_jobs(stage, *HEALERS)


async def _refilled(stage: Stage, node: str) -> None:
    disk = stage.world.nodes[node].services.disk
    await until(lambda: disk.is_lost or not disk.must_refill, poll_s=0.01)
    await until(lambda: not disk.must_refill, poll_s=0.05)


@scenario(WorldOptions(caps={"SLICE_RECORDS": 5}))
async def census_finds_the_page_that_differs(stage: Stage) -> None:
    """One node lacks one record, in the middle or at the end, and all other pages are equal."""
    await _fill(stage)
    census = stage.world.nodes["n1"].services.census
    for node, path in (("n2", PATHS[12]), ("n1", PATHS[-1]), ("n3", PATHS[-1])):
        store = stage.world.nodes[node].store
        key = FileName("demo", path).key
        data = store.read_record(key)
        await store.put_record(key, b"")
        census.start(is_deep=False)
        await until(lambda: census.report, poll_s=0.1)
        report = census.result()
        lacking = [] if report is None else [(one.path, one.nodes) for one in report.lacking]
        expect(lacking == [(f"demo/{path}", {node: "missing"})], f"{node} lacks {path}, the census finds {lacking}")
        await store.put_record(key, data)
        census.report = None
    resume_jobs(stage)


@scenario(WorldOptions(caps={"PAGE_RECORDS": 3, "LEAVES_MAX": 1 << 13}), faults=("lost_disk",))
async def sources_share_the_keys_of_a_refill(stage: Stage) -> None:
    """Each of two sources sends a range of keys. Together they send every record once."""
    await _fill(stage)
    _replace_disk(stage, "n3")
    await _refilled(stage, "n3")
    sent = stage.world.nodes["n3"].services.jobs["refill"].status.mended
    count = len(_records(stage, "n1"))
    expect(sent == count, f"{sent} records were streamed, not {count}")
    resume_jobs(stage)


@scenario(WorldOptions(network=DISTANT, caps={"PAGE_RECORDS": 4}), faults=("lost_disk",))
async def writes_overtake_the_stream_of_a_refill(stage: Stage) -> None:
    """Clients replace files while their old records are on the way. The new disk keeps the newer ones, and
    counts each file once."""
    await _fill(stage)
    _replace_disk(stage, "n3")
    nodes = stage.world.nodes
    old = _records(stage, "n1")
    # So that writes through n1 overtake the pages from n2, and are still in the queue when those arrive.
    stage.world.network.slow["n2", "n3"] = 10.0
    nodes["n3"].disk_conditions.sync_s = 0.3
    newer: set[bytes] = set()

    def check_kept() -> None:
        # The node may miss a write, and the end of the refill repairs everything. So only a step back shows the bug.
        held = {key for key, data in old.items() if nodes["n3"].store.latest_record(key) not in (b"", data)}
        expect(newer <= held, "a streamed record has replaced a newer one")
        newer.update(held)

    async def overwrite(number: int, path: str) -> None:
        await asyncio.sleep(number * DISTANT.delay_s / 2)
        await stage.put("n1", path, f"new {path}")

    await until(lambda: _records(stage, "n3"), poll_s=0.005)
    writes = asyncio.gather(*(overwrite(number, path) for number, path in enumerate(reversed(PATHS))))
    for _ in range(300):
        await asyncio.sleep(0.01)
        check_kept()
    await writes
    expect(newer, "no write has reached the new disk")
    await _refilled(stage, "n3")
    expect(_records(stage, "n3") == _records(stage, "n1"), "the refill has ended without the newest records")
    slices = b"\1" * 1024
    own, right = [await nodes[one].store.count_files(["demo"], slices) for one in ("n3", "n1")]
    expect(own == right, f"the new disk counts {own}, not {right}")
    resume_jobs(stage)


@scenario(faults=("lost_disk",))
async def few_leaves_of_a_refill_are_looked_up(stage: Stage) -> None:
    """The stream is paused, so the comparison finds a few leaves to pull. The node serves only once it has them."""
    await _fill(stage)
    _replace_disk(stage, "n3")
    stop_jobs(stage, "refill")
    await _refilled(stage, "n3")
    expect(_records(stage, "n3") == _records(stage, "n1"), "the refill has ended without all records")
    resume_jobs(stage)


@scenario(WorldOptions(nodes=4, founders=3, caps={"PAGE_RECORDS": 1, "STREAMED_MIN": 1}))
async def source_dies_during_the_stream_of_a_join(stage: Stage) -> None:
    """What one source has not sent comes from the others before the new owner counts as complete."""
    await _fill(stage)
    world = stage.world
    before = _records(stage, "n1")
    await change(stage, Change("join", "n4"))
    await until(lambda: _records(stage, "n4"))
    world.kill("n2")
    await asyncio.sleep(5.0)
    world.start("n2")
    stop_jobs(stage, *HEALERS)
    await settled(stage)
    owned = {key for key in before if "n4" in world.owners(file_hash(key))}
    expect(owned <= _records(stage, "n4").keys(), "the join has ended without all records")
    resume_jobs(stage)


@scenario(WorldOptions(nodes=4, founders=3, caps={"STREAMED_MIN": 1}), faults=("sync_failure",))
async def sync_fails_at_the_end_of_the_stream_of_a_join(stage: Stage) -> None:
    """The trees of the new owner show records that a power cut would undo. The ring waits until they are durable."""
    await _fill(stage)
    world = stage.world
    newcomer = stage.world.nodes["n4"]
    newcomer.disk_conditions.sync_s = 0.1
    await change(stage, Change("join", "n4"))
    await until(lambda: _records(stage, "n4"))
    newcomer.platter.sync_failures = 1 << 30
    await asyncio.sleep(10.0)
    expect(world.ring_state.step is Step.MOVING, "the ring has switched to an owner that has synced nothing")
    newcomer.platter.sync_failures = 0
    await settled(stage)
    resume_jobs(stage)


@scenario(WorldOptions(nodes=4, founders=3, caps={"COMPARED_STRAYS_MIN": 1}))
async def former_owners_drop_only_what_all_owners_hold(stage: Stage) -> None:
    """After a join, the new owner lacks some records. Their former owners send these, and only remove the others."""
    await _fill(stage)
    world = stage.world
    await change(stage, Change("join", "n4"))
    await settled(stage)
    before = _records(stage, "n4")
    await asyncio.gather(*(world.nodes["n4"].store.put_record(key, b"") for key in sorted(before)[::2]))
    for node in ("n1", "n2", "n3"):
        for name in ("handoff", "walk"):
            world.nodes[node].services.jobs[name].resume()
        world.nodes[node].services.walker.job.run_now()

    def has_strays() -> bool:
        return any(node not in world.owners(file_hash(key)) for node in world.names for key in _records(stage, node))

    await until(lambda: not has_strays(), poll_s=0.1)
    expect(_records(stage, "n4") == before, "a former owner has removed a record that the new one lacks")
    resume_jobs(stage)
