"""Transfers in batches: refills and pulls that meet trouble half way, and their pace."""

import asyncio
from collections.abc import Callable

from msgspec.structs import replace

from dynafs.cluster.jobs.cluster_throttle import REPAIR_SHARE_MIN
from dynafs.core.causality.stamp import hybrid_time
from dynafs.core.files import FileName
from dynafs.core.ring.change import Change
from dynafs.core.wire.messages.ring import ReadPulled
from dynafs.sim.client import Target
from dynafs.sim.deleting import delete_many
from dynafs.sim.environment.caps import CAPS
from dynafs.sim.environment.network import NetworkConditions
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.scenarios.ring import change, settled
from dynafs.sim.scenarios.stage import LARGE, SMALL, Stage, expect, restart_with, resume_jobs, scenario, stop_jobs

OTHER_HEALERS = ("anti-entropy", "walk", "handoff", "scrub", "collection")
DISTANT = NetworkConditions(delay_s=0.02, jitter_s=0.001)


def _chunks(stage: Stage, node: str) -> set[bytes]:
    return set(stage.world.nodes[node].platter.index.tables["chunks"])


async def _until(condition: Callable[[], object], message: str, within_s: float = 60.0) -> None:
    now_s = asyncio.get_running_loop().time
    deadline_s = now_s() + within_s
    while not condition():
        expect(now_s() < deadline_s, message)
        await asyncio.sleep(0.005)


async def _fill(stage: Stage, files: int = 6) -> set[bytes]:
    """Write files to n1, n2 and n3, and leave repair to the transfer in question; return the chunks."""
    for number in range(files):
        expect(await stage.put("n1", f"f{number}", f"v{number}", LARGE), "a write fails with all nodes up")
    await _until(lambda: _chunks(stage, "n1") == _chunks(stage, "n2") == _chunks(stage, "n3"), "a copy is missing")
    stop_jobs(stage, *OTHER_HEALERS)
    return _chunks(stage, "n1")


async def _begin_refill(stage: Stage) -> None:
    """Replace the disk of n3; return when its first chunk is back."""
    stage.world.kill("n3")
    stage.world.nodes["n3"].replace_disk()
    stage.world.start("n3")
    stop_jobs(stage, *OTHER_HEALERS)
    await _until(lambda: _chunks(stage, "n3"), "the refill does not begin")


@scenario(WorldOptions(network=DISTANT), faults=("lost_disk",))
async def distant_node_is_refilled_in_batches(stage: Stage) -> None:
    """A refill takes far fewer round trips than there are chunks."""
    chunks = await _fill(stage, 24)
    await _begin_refill(stage)
    within_s = len(chunks) * 2 * DISTANT.delay_s / 10
    await _until(lambda: _chunks(stage, "n3") == chunks, "fewer than ten chunks arrive per round trip", within_s)
    resume_jobs(stage)


@scenario(WorldOptions(nodes=4, network=DISTANT))
async def distant_hints_and_walks_share_round_trips(stage: Stage) -> None:
    """Handoff and the walk work on many files at once."""
    world = stage.world
    count = 100
    round_trip_s = 2 * DISTANT.delay_s
    stop_jobs(stage, *OTHER_HEALERS)
    world.kill("n4")
    await asyncio.sleep(1.0)
    for first in range(0, count, 10):
        await asyncio.gather(*(stage.put("n1", f"f{one}", f"v{one}", 2 * SMALL) for one in range(first, first + 10)))
    world.start("n4")
    stop_jobs(stage, *OTHER_HEALERS)
    await world.wait_connected()
    await asyncio.sleep(5.0)
    hints = world.nodes["n1"].platter.index.tables["hints"]
    jobs = world.nodes["n1"].services.jobs
    within_s = len(hints) * round_trip_s / 3
    runs = jobs["walk"].status.runs
    expect(hints, "n1 stores no hints")
    jobs["handoff"].run_now()
    await _until(lambda: not hints, "hints are delivered one after the other", within_s)
    jobs["walk"].run_now()
    await _until(lambda: jobs["walk"].status.runs > runs, "files are confirmed one after the other", 15 * round_trip_s)
    resume_jobs(stage)


@scenario(WorldOptions(caps=dict.fromkeys(CAPS, 2)), faults=("lost_disk",))
async def source_dies_during_a_refill(stage: Stage) -> None:
    """The other source delivers the rest. Every page and batch exceeds its cap."""
    chunks = await _fill(stage, 3)
    await _begin_refill(stage)
    stage.world.kill("n1")
    await _until(lambda: _chunks(stage, "n3") == chunks, "the refill misses what the dead source had to send")
    resume_jobs(stage)


@scenario(faults=("lost_disk", "rot"))
async def sources_of_a_refill_have_damaged_copies(stage: Stage) -> None:
    """Each chunk has one good copy left, at either source."""
    chunks = await _fill(stage)
    for number, chunk_id in enumerate(sorted(chunks)):
        node = stage.world.nodes[("n1", "n2")[number // 3 % 2]]
        node.platter.rot(node.disk.rng, chunk_id)
    await _begin_refill(stage)
    await _until(lambda: _chunks(stage, "n3") == chunks, "a damaged copy keeps a good one from being fetched")
    resume_jobs(stage)


@scenario(WorldOptions(network=DISTANT), faults=("lost_disk",))
async def refill_resumes_after_a_power_cut(stage: Stage) -> None:
    """An operator's limit keeps the refill going until the node answers reads. It shows how far it is."""
    chunks = await _fill(stage)
    stage.world.kill("n3")
    stage.world.nodes["n3"].replace_disk()
    stage.world.start("n3")
    stop_jobs(stage, *OTHER_HEALERS)
    job = stage.world.nodes["n3"].services.jobs["refill"]
    job.limit(1024)
    await stage.world.wait_connected()
    await _until(lambda: len(_chunks(stage, "n3")) >= len(chunks) // 3, "the limit stops the refill")
    left = len(chunks - _chunks(stage, "n3"))
    expect(0.25 < (job.status.progress or 0) < 0.4, f"a third is back, but the job shows {job.status}")
    expect(0.7 * left < (job.status.left_s or 0) < 1.4 * left, f"{left} s are left, but the job shows {job.status}")
    stage.world.cut_power("n3")
    stage.world.start("n3")
    stop_jobs(stage, *OTHER_HEALERS)
    await _until(lambda: _chunks(stage, "n3") == chunks, "the refill does not resume")
    resume_jobs(stage)


@scenario(WorldOptions(network=DISTANT), faults=("lost_disk",))
async def refill_gives_way_to_clients_of_a_source(stage: Stage) -> None:
    """Only n1 has clients. The refill of n3 ignores a few milliseconds more. When they become slow, it falls to its
    least share, and still ends."""
    chunks = await _fill(stage, 30)
    latency_s = 0.002

    async def serve() -> None:
        while True:
            stage.world.nodes["n1"].services.throttle.add("small reads", latency_s)
            await asyncio.sleep(0.02)

    clients = asyncio.create_task(serve())
    await asyncio.sleep(10.0)
    await _begin_refill(stage)
    job = stage.world.nodes["n3"].services.jobs["refill"]
    latency_s = 0.006
    # Else it could end before any throttle has had enough samples.
    job.limit(4096)
    await asyncio.sleep(5.0)
    expect(job.status.state == "busy" and job.status.share == 1, f"the refill yields to quick clients: {job.status}")
    latency_s = 0.1
    await asyncio.sleep(5.0)
    is_slowest = job.status.share == round(REPAIR_SHARE_MIN, 3)
    expect(job.status.state == "busy" and is_slowest, f"the refill ignores slow clients: {job.status}")
    job.limit(None)
    await _until(lambda: _chunks(stage, "n3") == chunks, "the refill starves")
    clients.cancel()
    resume_jobs(stage)


@scenario(WorldOptions(network=DISTANT), faults=("lost_disk",))
async def refill_gives_way_to_a_heavy_load(stage: Stage) -> None:
    """Eight clients of n1 send one request after the other. Four milliseconds more cost them two thirds of their
    throughput, so the refill of n3 slows down."""
    chunks = await _fill(stage, 30)
    latency_s = 0.002

    async def serve() -> None:
        while True:
            for _ in range(8):
                stage.world.nodes["n1"].services.throttle.add("small reads", latency_s)
            await asyncio.sleep(latency_s)

    clients = asyncio.create_task(serve())
    await asyncio.sleep(5.0)
    await _begin_refill(stage)
    job = stage.world.nodes["n3"].services.jobs["refill"]
    job.limit(4096)
    await asyncio.sleep(5.0)
    latency_s = 0.006
    await asyncio.sleep(4.0)
    expect(job.status.state == "busy" and job.status.share < 0.5, f"the refill ignores a heavy load: {job.status}")
    clients.cancel()
    job.limit(None)
    await _until(lambda: _chunks(stage, "n3") == chunks, "the refill does not end")
    resume_jobs(stage)


@scenario(faults=("lost_disk",))
async def disk_is_rolled_back_during_its_refill(stage: Stage) -> None:
    """The node resumes its slow refill, and then learns of the rollback. Its reads do not wait for the chunks."""
    chunks = await _fill(stage)
    world = stage.world
    world.kill("n3")
    world.nodes["n3"].replace_disk()
    world.start("n3")
    stop_jobs(stage, *OTHER_HEALERS)
    world.nodes["n3"].services.jobs["refill"].limit(256)
    await world.wait_connected()
    snapshot = world.nodes["n3"].platter.snapshot()
    await asyncio.sleep(5.0)
    world.kill("n3")
    world.nodes["n3"].platter = snapshot
    world.start("n3")
    stop_jobs(stage, *OTHER_HEALERS)
    services = world.nodes["n3"].services
    services.jobs["refill"].limit(256)
    await _until(lambda: services.disk.is_rolled_back, "the rollback is not noticed")
    await _until(lambda: services.disk.is_complete, "reads wait for the refill of chunks", 30.0)
    services.jobs["refill"].limit(None)
    await _until(lambda: _chunks(stage, "n3") == chunks, "the refill does not end")
    resume_jobs(stage)


@scenario(faults=("lost_disk",))
async def last_copies_spread_during_a_slow_refill(stage: Stage) -> None:
    """n2 has missed writes, and n3 loses them. n1 sends them to n2, even where n3 comes first among the owners."""
    world = stage.world
    await _fill(stage, 1)
    world.kill("n2")
    await asyncio.sleep(1.0)
    for number in range(3):
        expect(await stage.put("n1", f"g{number}", f"w{number}", LARGE), "two owners of three cannot write")
    world.kill("n3")
    world.nodes["n3"].replace_disk()
    world.start("n2", "n3")
    stop_jobs(stage, "walk", "handoff")
    job = world.nodes["n3"].services.jobs["refill"]
    await _until(lambda: job.status.phase == "chunks", "the refill does not begin")
    job.limit(1)
    world.nodes["n1"].services.jobs["anti-entropy"].resume()
    await _until(lambda: _chunks(stage, "n2") == _chunks(stage, "n1"), "last copies wait for another node's refill")
    job.limit(None)
    resume_jobs(stage)


@scenario(faults=("lost_disk",))
async def anti_entropy_rests_during_a_slow_refill(stage: Stage) -> None:
    """Its interval is long. It compares nothing while the refill goes on, and takes over soon when that is paused."""
    world = stage.world
    usual = stage.world.healing
    await restart_with(stage, replace(usual, anti_entropy_interval_s=3600.0))
    chunks = await _fill(stage)
    world.kill("n3")
    world.nodes["n3"].replace_disk()
    world.start("n3")
    stop_jobs(stage, "walk", "handoff")
    refill = world.nodes["n3"].services.jobs["refill"]
    jobs = world.nodes["n1"].services.jobs
    await _until(lambda: refill.status.phase == "chunks", "the refill does not begin")
    refill.limit(1)
    for node in world.nodes.values():
        node.services.jobs["anti-entropy"].resume()
    await asyncio.sleep(40.0)
    status = jobs["anti-entropy"].status
    runs = status.runs
    items = status.items
    await asyncio.sleep(100.0)
    expect(status.items - items <= status.runs - runs + 1, f"trees are compared again and again: {status}")
    expect(_chunks(stage, "n3") != chunks, "the limit does not hold the refill back")
    refill.pause()
    await _until(lambda: _chunks(stage, "n3") == chunks, "anti-entropy waits for its interval", 30.0)
    await restart_with(stage, usual)


@scenario(faults=("lost_disk",))
async def wiped_node_keeps_up_with_writes(stage: Stage) -> None:
    """It counts for no write yet, but gets each of them without a read or a job."""
    await _fill(stage)
    await _begin_refill(stage)
    own = stage.world.nodes["n3"]
    other = stage.world.nodes["n1"]
    await _until(lambda: own.services.disk.is_complete, "the refill does not end")
    targets = [Target("demo", f"f{number}") for number in range(7)]
    done = [await stage.put(node, path, f"new {path}") for node, path in (("n1", "f0"), ("n3", "f1"), ("n2", "f6"))]
    done += [await stage.get("n1", "f2"), await stage.client.put("n1", targets[2], "swapped", SMALL, is_swap=True)]
    done += [await stage.client.delete("n2", targets[3]), *await delete_many(stage.client, "n1", targets[4:6])]
    expect(all(done), f"two owners of three cannot write: {done}")
    await asyncio.sleep(1.0)
    expect(hybrid_time(own.clock.wall_ms()) < own.services.disk.lost_before, "the node counts again too early")
    for one in targets:
        key = one.file.key
        expect(own.store.read_record(key) == other.store.read_record(key), f"the wiped node has missed {one.name}")
    resume_jobs(stage)


@scenario(WorldOptions(nodes=4))
async def old_hint_is_renewed_while_handoff_waits(stage: Stage) -> None:
    """Handoff has read a hint that is too old, and a write replaces it. That copy may count for a quorum: it stays."""
    writer, _, away = stage.owners("f")
    world = stage.world
    fallback = stage.non_owner("f")
    stop_jobs(stage, *OTHER_HEALERS)
    world.kill(away)
    await asyncio.sleep(1.0)
    expect(await stage.put(writer, "f", "old"), "two owners of three cannot write")
    await asyncio.sleep(world.healing.hint_age_s + 1)
    job = world.nodes[fallback].services.jobs["handoff"]
    tables = world.nodes[fallback].platter.index.tables
    job.run_now()
    while job.status.state != "busy":  # noqa: ASYNC110  pauses it before its first read has ended
        await asyncio.sleep(0)
    job.pause()
    await asyncio.sleep(1.0)
    expect(await stage.put(writer, "f", "new"), "two owners of three cannot write")
    await asyncio.sleep(1.0)
    job.resume()
    await asyncio.sleep(1.0)
    key = FileName("demo", "f").key
    expect(tables["hints"] and key in tables["records"], "a new hint was dropped as too old")
    await asyncio.sleep(world.healing.hint_age_s + 2 * world.healing.handoff_interval_s)
    expect(not tables["hints"] and key not in tables["records"], "an old hint stays")
    world.start(away)
    resume_jobs(stage)


def _has_pulled(stage: Stage) -> bool:
    """Return whether n4 reports any partition as pulled."""
    services = stage.world.nodes["n4"].services
    return any(services.rebalancer.serve(ReadPulled(services.cluster.view.ring.epoch, 2)).body)


@scenario(WorldOptions(nodes=4, founders=3))
async def power_fails_when_a_pull_is_reported(stage: Stage) -> None:
    """A new owner with a slow disk has everything that it has reported as pulled."""
    chunks = await _fill(stage)
    stage.world.nodes["n4"].disk_conditions.slowness = 30.0
    await change(stage, Change("replace", "n1", by="n4"))
    await _until(lambda: _has_pulled(stage), "the pull does not end")
    stage.world.cut_power("n4")
    stage.world.start("n4")
    expect(_chunks(stage, "n4") == chunks, "a pull was reported before it was durable")
    resume_jobs(stage)
    await settled(stage)


@scenario(WorldOptions(nodes=4, founders=3, network=DISTANT), faults=("full_disk",))
async def disk_fills_up_during_a_pull(stage: Stage) -> None:
    """The ring waits until the new owner has room for the rest."""
    chunks = await _fill(stage)
    platter = stage.world.nodes["n4"].platter
    await change(stage, Change("replace", "n1", by="n4"))
    await _until(lambda: _chunks(stage, "n4"), "the pull does not begin")
    platter.is_full = True
    await asyncio.sleep(10.0)
    services = stage.world.nodes["n4"].services
    done = int.from_bytes(services.rebalancer.serve(ReadPulled(services.cluster.view.ring.epoch, 2)).body, "little")
    lacking = {services.cluster.view.partition_of(one) for one in chunks - _chunks(stage, "n4")}
    expect(lacking and not any(done >> one & 1 for one in lacking), "a partition counts as pulled without its chunks")
    platter.is_full = False
    await settled(stage)
    expect(_chunks(stage, "n4") == chunks, "the pull misses what the full disk has refused")
    resume_jobs(stage)


@scenario(WorldOptions(nodes=4, founders=3, network=DISTANT))
async def source_dies_during_a_pull(stage: Stage) -> None:
    """The other sources count as done only when they have delivered the dead one's part, too."""
    await asyncio.gather(*(stage.put("n1", f"small{number}", "v") for number in range(60)))
    await _fill(stage, 1)
    tables = {name: node.platter.index.tables for name, node in stage.world.nodes.items()}
    await change(stage, Change("replace", "n1", by="n4"))
    await _until(lambda: tables["n4"]["records"], "the pull does not begin")
    stage.world.kill("n2")
    await _until(lambda: _has_pulled(stage), "the pull does not end")
    expect(tables["n4"]["records"].keys() == tables["n3"]["records"].keys(), "a pull was reported without all records")
    stage.world.start("n2")
    resume_jobs(stage)
    await settled(stage)
