"""Fills a store of one layout, once for all of its cases."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path

from dynafs.background.compaction import job as compaction
from dynafs.config.master_key import key_fingerprint, parse_master_key
from dynafs.config.sections import DAY_S
from tools.stress.accidents import disks, leftovers, objects, processes
from tools.stress.accidents.aging import Aging, jobs_of
from tools.stress.accidents.api import Node
from tools.stress.accidents.fleet import HANG_S, Fleet
from tools.stress.accidents.layouts import DATA, ETC, FIRST_KEY, SECRET_FILES, SSD, Layout
from tools.stress.accidents.sandbox import Broken
from tools.stress.accidents.waiting import wait_until

#: A quarter of this outlasts the grace period of garbage collection.
AGING_DAYS = 0.25


@dataclass(frozen=True)
class Store:
    """image: the disks at the end. old_image: before half of the writes, and before the first key was revoked."""

    layout: Layout
    image: Path
    old_image: Path
    versions: list[objects.Version]


def prepare(work: Path, layout: Layout, *, stops_cleanly: bool) -> Store:
    """Unless the nodes stop cleanly they are killed, and the later writes are only in the logs of the indexes."""
    # Its first run would flush those logs.
    compaction.SOON_S = DAY_S
    folder = work / layout.name
    store = Store(layout, folder / "image", folder / "old-image", [])
    names = layout.disks(DATA, SSD, ETC)
    disks.set_up(folder / "site", names)
    for host in layout.hosts():
        host.write_file()
        for setting in SECRET_FILES.keys() & host.settings:
            Path(str(host.settings[setting])).write_text(SECRET_FILES[setting])
    if layout.has_separate_index and layout.disks_per_host > 1:
        _found_and_move_indexes(layout, folder / "founding")

    aging = Aging(AGING_DAYS)
    fleet = _boot(layout, folder / "first")
    _configure(fleet.nodes[0], layout)
    dead_space = leftovers.DeadSpace(fleet.nodes)
    _fill(store, fleet, "early", dead_space.write_some)
    dead_space.delete_and_collect(aging)
    with leftovers.unfinished_upload(fleet.nodes[0], layout, leftovers.INTERRUPTED):
        fleet.kill()

    fleet = _boot(layout, folder / "second")
    if layout.replicas == 1:
        _take_checkpoints(fleet)
    fleet.stop()
    disks.save(names, store.old_image)

    fleet = _boot(layout, folder / "third")
    fleet.nodes[0].require("DELETE", f"/v1/keys/{FIRST_KEY.partition('.')[0]}")
    _fill(store, fleet, "late")
    if stops_cleanly:
        fleet.stop()
    else:
        fleet.kill()
    disks.save(names, store.image)
    return store


def _found_and_move_indexes(layout: Layout, logs: Path) -> None:
    """A machine that begins with a common index device would keep only one replica."""
    _boot(replace(layout, has_separate_index=False, verdict="healthy"), logs).stop()
    (host,) = layout.hosts()
    for data in host.data:
        processes.start(["storage", "move-index", f"--data={data}"], host.environment(), logs / "move-index.log")
    processes.wait_for_all()


def _boot(layout: Layout, logs: Path) -> Fleet:
    fleet = Fleet(logs)
    fleet.start(layout.hosts())
    if len(fleet.nodes) < len(layout.disks(DATA)):
        raise Broken(f"its nodes do not start: {fleet.refusal() or fleet.faults}")
    _await_health(fleet, layout)
    return fleet


def _await_health(fleet: Fleet, layout: Layout) -> None:
    def is_settled(node: Node) -> bool:
        response = node.ask("GET", "/v1/status")
        if not response.is_ok:
            return False
        status = response.json()
        wanted = {"verdict": layout.verdict, "n": layout.replicas, "is_ring_changing": False}
        warnings = [problem for problem in status["problems"] if problem["level"] == "warning"]
        # A layout's own warning would hide another one, such as that of a node which is still starting.
        return wanted.items() <= status.items() and len(warnings) <= 1

    if not wait_until(lambda: all(map(is_settled, fleet.nodes)), HANG_S):
        raise Broken(f"it does not become healthy: {fleet.nodes[0].status().text}")


def _configure(node: Node, layout: Layout) -> None:
    if layout.is_coded:
        plan = node.require("POST", "/v1/ring/stage", {"kind": "code", "code": "4+2"}).json()
        node.require("POST", "/v1/ring/commit", {"hash": plan["hash"]})
    if layout.is_encrypted:
        fingerprint = key_fingerprint(parse_master_key(SECRET_FILES["encryption.master_key_file"]))
        node.require("PUT", "/v1/encryption", {"fingerprint": fingerprint, "is_for_all": True})
    if not layout.provisions_first_key:
        key_id, secret = FIRST_KEY.split(".")
        node.require("POST", "/v1/keys", {"id": key_id, "name": key_id, "secret": secret, "rights": ["operate"]})
    if not wait_until(lambda: node.ask("GET", "/v1/jobs", token=FIRST_KEY).is_ok, HANG_S):
        raise Broken("the first key does not work")
    objects.make_buckets(node)
    leftovers.make_bucket(node, layout)


def _take_checkpoints(fleet: Fleet) -> None:
    for node in fleet.nodes:
        node.require("POST", "/v1/jobs/checkpoint/start")

    def are_taken() -> bool:
        return all(jobs_of(node)["checkpoint"]["runs"] for node in fleet.nodes)

    if not wait_until(are_taken, HANG_S):
        raise Broken("it takes no checkpoint")


def _fill(store: Store, fleet: Fleet, folder: str, before_chunk: Callable[[], None] = lambda: None) -> None:
    _await_health(fleet, store.layout)
    written = objects.write_batch(fleet.nodes, store.layout, folder, before_chunk)
    if len(written) < len(objects.BATCH):
        raise Broken("a write has failed without any slip")
    store.versions.extend(written)
    _await_health(fleet, store.layout)
