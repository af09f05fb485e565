"""`dynafs status` suggests more nodes per disk only where they would help."""

import json
import os

import pytest

from dynafs.admin.status.loop_advice import loop_advice
from dynafs.admin.survey.node_health import MoreNodes
from dynafs.api.operating.status import Disk
from dynafs.config import cgroups
from dynafs.launch import idle_cores, memory
from dynafs.launch.loop_watch import Counters, LoopWatch, counters_of, is_saturated_by_reads, more_nodes
from dynafs.launch.managed import MACHINE_FILE, ManagedDirectory
from dynafs.launch.options import Launch
from dynafs.launch.seat import Roster, Seat, Volume
from dynafs.local.storage.directory import SETTINGS_FILE
from tests.support.lost_nodes import request, run

pytestmark = pytest.mark.everyday

MIB, GIB = 1 << 20, 1 << 30
REFILL = frozenset({("refill", 1)})
START = Counters(at_s=0, loop_s=0, requests=0, reads=0, writes=0, body_bytes=0, connections=0, runs=REFILL)
READS = Counters(10, 9, 20_000, 20_000, 0, 80 * MIB, 18, frozenset())


class Machine:
    """What the kernel says of processors and memory. This process may use the first two of three cores."""

    def __init__(self, path):
        self.path, self.data = path, path / "data"
        ManagedDirectory(self.data).path.mkdir(parents=True)
        self.write("meminfo", f"MemTotal: 1 kB\nMemAvailable: {8 << 20} kB")
        self.write("own", "2:cpu,cpuacct:/service\n0::/service")

    def write(self, name, text):
        (self.path / name).parent.mkdir(parents=True, exist_ok=True)
        (self.path / name).write_text(f"{text}\n")

    def idle_for(self, seconds):
        ticks = int(seconds * os.sysconf("SC_CLK_TCK"))
        rows = {"cpu ": 5 * ticks, "cpu0": 0, "cpu1": ticks, "cpu2": 4 * ticks}
        self.write("stat", "\n".join(f"{name} 1 2 3 {idle} 0 0" for name, idle in rows.items()))

    def more_nodes(self, cores=1.0, **options):
        launch = Launch(data=self.data, **options)
        return more_nodes(launch, launch.given(), cores)


@pytest.fixture
def machine(monkeypatch, tmp_path):
    monkeypatch.setattr(cgroups, "CGROUPS", tmp_path)
    monkeypatch.setattr(cgroups, "OWN_CGROUPS", tmp_path / "own")
    monkeypatch.setattr(idle_cores, "PROCESSORS", tmp_path / "stat")
    monkeypatch.setattr(memory, "MEMORY_INFO", tmp_path / "meminfo")
    monkeypatch.setattr("os.sched_getaffinity", lambda _: {0, 1})
    return Machine(tmp_path)


@pytest.mark.parametrize(
    ("enough", "too_little"),
    [
        ({"loop_s": 8.1}, {"loop_s": 7.9}),
        ({"requests": 4600, "reads": 4600}, {"requests": 4400, "reads": 4400}),
        ({"body_bytes": 620 * MIB}, {"body_bytes": 630 * MIB}),
        ({"requests": 20_990, "writes": 990}, {"requests": 21_010, "writes": 1010}),
        ({"requests": 20_099}, {"requests": 20_101}),
        ({"connections": 4}, {"connections": 3}),
        ({"runs": frozenset({("refill", 2)})}, {"runs": REFILL}),
    ],
    ids=["busy", "cause", "size", "writes", "listings", "connections", "job"],
)
def test_only_small_reads_that_fill_the_loop_count(enough, too_little):
    assert is_saturated_by_reads(START, READS._replace(**enough))
    assert not is_saturated_by_reads(START, READS._replace(**too_little))


@pytest.mark.parametrize(
    ("limits", "usage", "cores"),
    [
        ({"service/cpu.max": "max 100000"}, {}, 0.9),
        ({"cpu.max": "150000 100000"}, {"cpu.stat": "usage_usec {}000000"}, 0.5),
        ({"service/cpu.max": "400000 100000"}, {"service/cpu.stat": "usage_usec {}000000"}, 0.9),
        ({"cpu/service/cpu.cfs_quota_us": -1}, {}, 0.9),
        (
            {"cpu/service/cpu.cfs_quota_us": 60000, "cpu/service/cpu.cfs_period_us": 50000},
            {"cpuacct/service/cpuacct.usage": "{}000000000"},
            0.2,
        ),
    ],
)
def test_cores_are_idle_only_within_affinity_and_quotas(machine, limits, usage, cores):
    readings = []
    for passed_s in (0, 10):
        machine.idle_for(0.9 * passed_s)
        for name, text in (limits | usage).items():
            machine.write(name, str(text).format(passed_s))
        readings.append(idle_cores.unused_s(1000 + passed_s))
    assert idle_cores.idle_cores(*readings, 10) == pytest.approx(cores)


def test_each_further_node_needs_a_core_and_memory(machine):
    assert machine.more_nodes(0.8) == MoreNodes(2)
    assert machine.more_nodes(0.7) is None
    machine.write("service/memory.max", GIB - 1)
    assert machine.more_nodes() is None
    machine.write("service/memory.max", GIB)
    assert machine.more_nodes() == MoreNodes(2)
    machine.write("meminfo", f"MemAvailable: {511 << 10} kB")
    assert machine.more_nodes() is None


def test_the_step_fits_how_the_node_was_started(machine):
    assert more_nodes(Launch(config=machine.path / "node.toml"), Launch().given(), 1) == MoreNodes(0)
    assert machine.more_nodes(assignments=("http.shared_listen=127.0.0.1:8080",)) == MoreNodes(0)
    (file := machine.data / SETTINGS_FILE).write_text("")
    assert machine.more_nodes() == MoreNodes(2, str(file))
    assert machine.more_nodes(config=file) == MoreNodes(2)

    volumes = {1: Volume("/a", "1", (1, 2)), 3: Volume("/b", "2", (3, 4)), 5: Volume("", "3", (5,))}
    ManagedDirectory(machine.data).write_json(MACHINE_FILE, Seat(1, Roster("id", "nas", volumes=volumes)))
    assert machine.more_nodes(1.6) == MoreNodes(3)
    assert machine.more_nodes(1.4) is None


async def test_a_minute_of_load_is_reported_for_five_minutes(machine):
    watch, found = LoopWatch(Launch(data=machine.data), Launch().given()), []
    for number, after in enumerate([READS] * 7 + [READS._replace(loop_s=1)] * 25):
        machine.idle_for(9 * number)
        found.append(await watch.judge(START, after))
    # The first interval only begins the measurement of idle cores.
    assert found == [None] * 6 + [MoreNodes(2)] * 25 + [None]


async def test_the_advice_is_no_problem_and_comes_from_any_node(cluster):
    jobs = cluster.nodes["n1"].services.jobs
    before = counters_of(jobs)
    await request(cluster, "n1", "/v1/files/demo/f?w=3", "PUT", data=b'"abc"')
    await request(cluster, "n1", "/v1/files/demo/f")
    await request(cluster, "n1", "/v1/buckets/demo")
    after = counters_of(jobs)
    assert (after.reads - before.reads, after.writes - before.writes) == (1, 1)

    async def next_step(code=0):
        found = json.loads(await run(cluster, "status --json", "n1", code))
        assert (found["verdict"] == "healthy") == (not found["problems"]) == (code == 0)
        return found["next_step"]

    services = cluster.nodes["n2"].services
    assert await next_step() == ""
    services.more_nodes = MoreNodes(0)
    assert "start another node there" in await next_step()
    services.more_nodes = MoreNodes(2, "/a/settings.toml")
    step = await next_step()
    assert "the event loop of n2 busy" in step
    assert "move /a/settings.toml off the disk" in step
    assert "with --nodes-per-disk 2 " in step

    survey = await services.health.take()
    for nodes, free_bytes, is_advised in ((["n2"], 11, True), (["n2"], 9, False), (["n2", "n3"], 11, False)):
        assert bool(loop_advice(survey, [Disk("nas", "/a", nodes, "ok", 10, 100, free_bytes, "")])) == is_advised
    await cluster.stop("n3")
    assert "--nodes-per-disk" not in await next_step(1)
