"""A majority starts without its disks or from snapshots, runs for long, and then meets the member that was off."""

import json
import os
import shutil

import pytest

from dynafs.client import DynafsClient
from dynafs.config.time_limits import TimeLimits
from tests.support.encryption import ENCRYPTION, MASTER_KEY, turn_encryption_on
from tests.support.lost_nodes import change_ring, request, run, trust_as_advised, wait_for
from tests.support.operating.absences import AT_ONCE, let_limits_pass
from tests.support.operating.new_nodes import newcomer
from tests.support.policy_documents import document, statement
from tests.support.recovery.exports import export, files_in
from tests.support.recovery.merging import until_merged
from tests.support.returning_nodes import PATIENT, shorten_wait_after_loss
from tests.support.stored_files import read_back, store
from tests.support.waiting import until

#: Empty nodes wait about `connect_s` for the others before they found a cluster.
QUICK = {**PATIENT, "connect_s": 0.5}
CATCHING_UP = {"anti_entropy_after_return_s": 0.2, "handoff_interval_s": 0.5}
FILES = {f"f{number}": os.urandom(size) for number, size in enumerate((10, 100, 1000, 5000, 200_000, 300_000))}
NO_DELETES = document(statement("Deny", "s3:DeleteObject", "demo/*"))


@pytest.fixture(autouse=True)
def _quick_refills(monkeypatch):
    shorten_wait_after_loss(monkeypatch)


async def real_cluster(make_cluster, count):
    """Return a running cluster with encrypted files in a bucket that denies deletes."""
    cluster = make_cluster(count=count, timeouts=QUICK, healing=CATCHING_UP, **ENCRYPTION)
    await cluster.start()
    await turn_encryption_on(cluster, for_all=True)
    await store(cluster, FILES)
    await cluster.nodes["n1"].services.bucket_policies.replace("demo", NO_DELETES)
    await wait_for(cluster, "census", "all data has all its replicas")
    return cluster


async def start_without_disks(cluster, **changes):
    """Stop all nodes, start all but the last one on empty directories, and return their names."""
    await cluster.stop()
    names = cluster.names[:-1]
    for name in names:
        (cluster.path / name).rename(cluster.path / f"{name}.disk")
    await cluster.start(*names, **changes)
    return names


async def mount_disks(cluster, *names):
    await cluster.stop(*names)
    for name in names:
        shutil.rmtree(cluster.path / name)
        (cluster.path / f"{name}.disk").rename(cluster.path / name)
    await cluster.launch(*names)


async def assert_real(cluster, files):
    """All nodes agree, serve these files, and enforce the Deny."""
    await until_merged(cluster)
    for name in cluster.names:
        await read_back(cluster, files, name)
        assert (await request(cluster, name, "/v1/files/demo/f0", "DELETE"))[0] == 403
    found = json.loads(await run(cluster, "encryption status --json"))
    assert (found["is_on"], found["is_for_all"]) == (True, True)


async def test_member_that_was_never_met_stays_in_and_status_says_so(make_cluster, monkeypatch):
    monkeypatch.setattr(TimeLimits, "delivered_s", 0.5)
    cluster = make_cluster(count=4, timeouts=QUICK, healing=CATCHING_UP | AT_ONCE)
    await cluster.start("n1", "n2", "n3")
    await wait_for(cluster, "status", "bootstrapped without n4 and has never met it")
    await let_limits_pass(cluster)
    assert not cluster.nodes["n1"].services.cluster.view.away
    await run(cluster, "ring out n4")
    await let_limits_pass(cluster)
    assert "not rebuilt, since the cluster has never met n4" in await run(cluster, "status", "n2", code=1)

    await cluster.launch("n4")
    await wait_for(cluster, "ring check", "up and agree")
    await until(lambda: not cluster.nodes["n1"].services.cluster.unmet)
    await cluster.stop("n4")
    await wait_for(cluster, "status", "its data has been rebuilt")


@pytest.mark.parametrize("is_rolling", [False, True])
async def test_missing_mounts_cost_no_key_and_no_deny(make_cluster, tmp_path, is_rolling):
    cluster = await real_cluster(make_cluster, 4)
    names = await start_without_disks(cluster, healing=CATCHING_UP | AT_ONCE)
    # A client does not find its bucket, and so makes it again.
    assert (await request(cluster, "n2", "/v1/files/demo/meanwhile", "PUT", data=b"x"))[0] == 201
    await let_limits_pass(cluster)
    await cluster.stop()
    await cluster.launch(*cluster.names)
    await until_merged(cluster)
    for some in [[name] for name in names] if is_rolling else [names]:
        await mount_disks(cluster, *some)
        await until_merged(cluster)
    await assert_real(cluster, FILES)

    await cluster.stop()
    (tmp_path / "key").write_text(MASTER_KEY)
    directories = [cluster.path / name for name in cluster.names]
    await export(tmp_path / "out", *directories, options=[f"--master-key-file={tmp_path / 'key'}"])
    assert files_in(tmp_path / "out/demo").items() >= FILES.items()


@pytest.mark.parametrize("decisions", range(3, 6))
async def test_guess_gives_way_whatever_its_version_and_its_files_stay_readable(make_cluster, decisions):
    cluster = await real_cluster(make_cluster, 3)
    assert cluster.nodes["n1"].services.cluster.view.version == 4
    await start_without_disks(cluster)
    await run(cluster, "ring out n3")
    if decisions > 3:
        await turn_encryption_on(cluster, for_all=True)
    consensus = cluster.nodes["n1"].services.consensus
    while consensus.state.version < decisions:
        await consensus.propose(consensus.state.renewed())
    meanwhile = await store(cluster, {"meanwhile": os.urandom(100_000)}, w=2)
    await cluster.launch("n3")
    await assert_real(cluster, FILES | meanwhile)


async def test_guess_with_a_higher_version_stops_when_the_real_member_refuses_its_keys(make_cluster):
    cluster = await real_cluster(make_cluster, 3)
    await change_ring(cluster)
    names = await start_without_disks(cluster)
    consensus = cluster.nodes["n1"].services.consensus
    while consensus.state.version < 12:
        await consensus.propose(consensus.state.renewed())
    await cluster.launch("n3")
    for name in names:
        await wait_for(cluster, "ring check", "this node is shut out", at=name)
    await trust_as_advised(cluster, *names, at="n3")
    await assert_real(cluster, FILES)


async def test_real_disk_is_not_shut_out_permanently_by_a_guess_that_has_pinned_keys(make_cluster):
    cluster = await real_cluster(make_cluster, 3)
    await start_without_disks(cluster)
    await change_ring(cluster)
    await mount_disks(cluster, "n1")
    await wait_for(cluster, "ring check", "this node is shut out")
    await mount_disks(cluster, "n2")
    await cluster.launch("n3")
    await assert_real(cluster, FILES)


async def test_plain_write_of_a_guess_does_not_replace_a_history(make_cluster):
    cluster = make_cluster(timeouts=QUICK, healing=CATCHING_UP)
    await cluster.start()
    await store(cluster, {"f": b"first"})
    await run(cluster, "versioning demo on")
    await store(cluster, {"f": b"second"})
    await start_without_disks(cluster)
    await store(cluster, {"f": b"guess", "new": b"new"}, w=2)
    await cluster.launch("n3")
    await until_merged(cluster)
    await read_back(cluster, {"f": b"second", "new": b"new"})
    async with DynafsClient(cluster.url("n2")) as client:
        await client.put("demo", "f", b"third")
        assert len([one async for one in client.versions("demo", "f")]) == 3


@pytest.mark.parametrize(("side", "at", "has_decided"), [("n3", "n2", True), ("n1", "n3", True), ("n3", "n1", False)])
async def test_ring_change_of_a_guess_needs_a_choice_that_status_prints(make_cluster, side, at, has_decided):
    cluster = make_cluster(timeouts=QUICK, healing=CATCHING_UP)
    await cluster.start()
    await store(cluster, FILES)
    if has_decided:
        await run(cluster, "versioning demo on")
    assert "not needed" in await run(cluster, "ring choose n1 --yes", code=1)
    await start_without_disks(cluster)
    await change_ring(cluster)
    meanwhile = await store(cluster, {"meanwhile": b"kept"}, w=2)
    await cluster.launch("n3")
    for name in cluster.names:
        found = await wait_for(cluster, "status", "ring has split.*n3 has .*n1, n2 have .*without n3.*attic.*", name)
        assert "`dynafs ring choose n3` for that of n3, or `dynafs ring choose n1` for that of n1, n2" in found[0]
        assert (await request(cluster, name, "/v1/files/demo/f0", "PUT", data=b"x"))[0] == 503
    assert "name one of n1, n2, n3" in await run(cluster, "ring choose n9 --yes", at, code=1)

    await run(cluster, f"ring choose {side} --yes", at)
    await until_merged(cluster)
    for name in cluster.names:
        await read_back(cluster, FILES | meanwhile, name)
    assert cluster.nodes["n2"].services.ring.zones["n1"] == ("attic" if side == "n1" else "default")


async def test_newcomer_beside_a_dead_member_is_no_guess(make_cluster):
    cluster = make_cluster(timeouts=QUICK)
    await cluster.start()
    await store(cluster, {"f": b"x"})
    await cluster.stop()
    await cluster.start("n1", "n2")
    await newcomer(cluster, "n4", seed="n1").start()
    await until(lambda: cluster.nodes["n4"].services.disk.is_first)
    assert "never met" not in await run(cluster, "status", "n4", code=1)
    await run(cluster, "ring stage zone n1 attic", "n4")
    assert "attic" in await run(cluster, "ring plan", "n1")


async def founded_without_n3(make_cluster):
    """Return a cluster that still has its first ring state, and a newcomer that has seen it."""
    cluster = make_cluster(timeouts=QUICK)
    await cluster.start("n1", "n2")
    await store(cluster, {"f": b"x"}, w=2)
    await newcomer(cluster, "n4", seed="n1", zone="default").start()
    services = cluster.nodes["n4"].services
    await until(lambda: services.disk.is_first)
    await services.consensus.catch_up(["n1"])
    await wait_for(cluster, "ring status", "n4 waits at")
    return cluster


async def test_waiting_newcomer_replaces_a_founder_that_never_came(make_cluster):
    cluster = await founded_without_n3(make_cluster)
    await run(cluster, "ring stage replace n3 n4")
    await cluster.nodes["n4"].services.consensus.catch_up(["n1"])
    assert "never met" in await run(cluster, "status", code=1)
    await run(cluster, "ring commit --yes")
    await wait_for(cluster, "ring check", "up and agree")
    await read_back(cluster, {"f": b"x"}, "n4")


async def test_waiting_newcomer_that_misses_a_ring_change_splits_nothing(make_cluster):
    cluster = await founded_without_n3(make_cluster)
    await cluster.stop("n4")
    await run(cluster, "ring stage weight n1 2")
    await run(cluster, "ring commit --yes")
    await newcomer(cluster, "n4", seed="n1", zone="default").start()
    await until(lambda: "n1" in cluster.nodes["n4"].services.consensus.heard_from)
    for name in ("n4", "n1"):
        assert "never met" in await run(cluster, "status", name, code=1)
    await read_back(cluster, {"f": b"x"})


async def test_advertised_address_does_not_hide_that_a_founder_was_never_met(make_cluster, monkeypatch):
    # So a proposal from before the founding would still be retried when the nodes begin to vote.
    monkeypatch.setattr("dynafs.cluster.membership.ring_consensus.ATTEMPTS_MAX", 200)
    cluster = make_cluster(timeouts=QUICK)
    for name in ("n1", "n2"):
        await cluster.launch(name, node={"advertise": f"localhost:{cluster.peer_ports[name]}"})
    await until(lambda: cluster.nodes["n1"].services.cluster.view.version > 2)
    assert "bootstrapped without n3 and has never met it" in await run(cluster, "status", code=1)
