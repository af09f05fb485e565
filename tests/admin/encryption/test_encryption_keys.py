"""Master keys and store keys on real nodes: turning encryption on, rotation, and what encrypted files survive."""

import asyncio
import json
import random
import shutil
from contextlib import closing

import pytest

from dynafs.config.master_key import key_fingerprint
from dynafs.config.time_limits import TimeLimits
from dynafs.core.files import FileName
from dynafs.objects.contents.chunker import BodyInfo
from dynafs.objects.contents.file_keys import Encryption
from dynafs.objects.gateway import Write
from tests.support import coding
from tests.support.encryption import (
    ENCRYPTION,
    KEYLESS,
    MASTER_KEY,
    MASTER_KEY_BYTES,
    shorten_settings_cache,
    turn_encryption_on,
)
from tests.support.lost_nodes import request, run, wait_for
from tests.support.operating.master_keys import BOTH, CUSTOMER_KEY, MARKER, NEW, NEW_KEY, put, restart, status
from tests.support.operating.new_nodes import add_node
from tests.support.returning_nodes import PATIENT, shorten_wait_after_loss, until_records_agree
from tests.support.stored_files import read_back, store
from tests.support.waiting import until, until_equal

FILES = {"small": MARKER, "large": MARKER + random.Random(4).randbytes(700_000)}


async def store_both_kinds(cluster):
    async def pieces(contents):
        yield contents

    await turn_encryption_on(cluster, for_all=True)
    await store(cluster, FILES)
    for path, contents in FILES.items():
        write = Write(FileName("demo", f"own/{path}"), encryption=Encryption(CUSTOMER_KEY))
        await cluster.nodes["n1"].services.gateway.put(write, BodyInfo(size_bytes=len(contents)), pieces(contents))
    await wait_for(cluster, "census", "all data has all its replicas")


async def read_both_kinds(cluster, name):
    await read_back(cluster, FILES, name)
    gateway = cluster.nodes[name].services.gateway
    for path, contents in FILES.items():
        file = FileName("demo", f"own/{path}")
        version, whole = await gateway.newest(file), [(0, len(contents))]
        with closing(await gateway.open(file, version, whole, customer_key=CUSTOMER_KEY)) as download:
            assert b"".join([bytes(data) async for _, data in download.pieces()]) == contents


async def assert_disks_reveal_nothing(cluster):
    keyrings = [node.services.keyring for node in cluster.nodes.values()]
    secrets = [MARKER, CUSTOMER_KEY, MASTER_KEY_BYTES, MASTER_KEY.encode(), NEW_KEY, NEW_KEY.hex().encode()]
    secrets.append(next(one for one in keyrings if one.master_keys).find(1))
    await cluster.stop()
    for path in cluster.path.rglob("*"):
        if path.is_file() and path.name != "ballast":
            data = path.read_bytes()
            assert not any(secret in data for secret in secrets), path


async def key_problems(cluster):
    problems = json.loads((await request(cluster, "n1", "/v1/status"))[1])["problems"]
    return " ".join(one["text"] for one in problems if "key" in one["text"] or "encrypt" in one["text"])


async def test_on_needs_a_saved_key_and_every_member_and_status_reports_bad_keys(make_cluster, saved, monkeypatch):
    shorten_settings_cache(monkeypatch)
    cluster = make_cluster(timeouts=PATIENT, **ENCRYPTION)
    await cluster.launch("n1", "n2")
    await cluster.start("n3", encryption={})
    await store(cluster, {"plain": b"plain"})
    assert "dynafs encryption on" in await run(cluster, "encryption bucket demo on", code=1)
    assert "--saved-key" in await run(cluster, "encryption on", code=2)
    assert "saved key is not" in await run(cluster, f"encryption on {saved(NEW_KEY)}", code=1)
    assert "master_key_file on n3" in await run(cluster, f"encryption on {saved()}", code=2)
    assert "n3 has no master key" in await run(cluster, f"encryption on {saved()}", "n3", code=1)
    await cluster.stop("n3")
    assert "n3 (" in await run(cluster, f"encryption on {saved()}", code=2)
    assert (await status(cluster))["store_keys"] == 0

    await cluster.start("n3")
    assert "encryption is on" in await run(cluster, f"encryption on {saved()}")
    assert await put(cluster, "n2", "demo/before", b"plain") == 201
    assert "encrypts all" in await run(cluster, "encryption bucket demo on")
    assert await put(cluster, "n2") == 201
    assert await key_problems(cluster) == ""
    for changes, problem in (({"encryption": {}}, "missing on n3"), (NEW, "wrong on n3")):
        await restart(cluster, "n3", **changes)
        assert problem in await key_problems(cluster)
        assert (await put(cluster, "n3"), (await request(cluster, "n3", "/v1/files/demo/f"))[0]) == (503, 503)
        await read_back(cluster, {"plain": b"plain", "before": b"plain"}, "n3")
    await run(cluster, "encryption on --all")
    assert "like every bucket" in await run(cluster, "encryption bucket demo off")
    await run(cluster, "encryption on --no-all")
    assert await put(cluster, "n3", "demo/after", b"plain") == 201
    await assert_disks_reveal_nothing(cluster)


async def test_keyless_node_refills_a_lost_disk_reads_nothing_and_is_enough_for_a_recovery(make_cluster, monkeypatch):
    shorten_wait_after_loss(monkeypatch)
    cluster = make_cluster(timeouts=PATIENT, **ENCRYPTION)
    await cluster.launch("n1", "n2")
    await cluster.start("n3", **KEYLESS)
    await store_both_kinds(cluster)
    await cluster.stop("n3")
    shutil.rmtree(cluster.path / "n3")
    await cluster.start("n3", **KEYLESS)
    await wait_for(cluster, "census", "all data has all its replicas")
    await until_records_agree(cluster)
    assert await key_problems(cluster) == ""
    for path in FILES:
        code, body = await request(cluster, "n3", f"/v1/files/demo/{path}")
        assert (code, b"n3 has no master key" in body) == (503, True)
    assert await put(cluster, "n3") == 503

    await cluster.stop("n1", "n2")
    await wait_for(cluster, "status", "no running node can read", "n3")
    await run(cluster, f"ring recover {await add_node(cluster, 'n4')} {await add_node(cluster, 'n5')} --yes", "n3")
    await wait_for(cluster, "ring check", "up and agree", "n3")
    await read_both_kinds(cluster, "n5")
    assert await put(cluster, "n4") == 201
    await assert_disks_reveal_nothing(cluster)


async def test_files_survive_a_conversion_to_fragments(make_cluster):
    cluster = make_cluster(count=6, **ENCRYPTION)
    await cluster.start()
    await store_both_kinds(cluster)
    await coding.turn_code_on(cluster)
    await coding.convert(cluster)
    assert await coding.pieces(cluster) == (12, 0)
    await cluster.stop("n1", "n4")
    await read_both_kinds(cluster, "n2")


@pytest.mark.parametrize("decided", [1, 2])
async def test_rotation_is_cut_off_when_only_one_node_knows_a_step(make_cluster, saved, decided):
    cluster = make_cluster(timeouts=PATIENT, **ENCRYPTION)
    await cluster.start()
    await store_both_kinds(cluster)
    await restart(cluster, "n1", **NEW)
    assert "master_key_previous_file" in await run(cluster, f"encryption rotate {saved(NEW_KEY)}", code=1)
    await restart(cluster, "n1", "n2", **BOTH)
    assert "on n3" in await run(cluster, f"encryption rotate {saved(NEW_KEY)}", code=2)
    assert "rotation" in await key_problems(cluster)
    await restart(cluster, "n3", **BOTH)

    services = cluster.nodes["n1"].services
    last = services.cluster.view.version + decided

    def crash(_, state):
        if state.version == last:
            raise SystemError

    services.register.observe(crash)
    with pytest.raises(SystemError):
        await services.encryption.rotate(key_fingerprint(NEW_KEY))
    await restart(cluster, **BOTH)
    assert (await status(cluster))["is_unfinished"] == (decided == 1)
    await read_both_kinds(cluster, "n3")
    assert await put(cluster, "n2", "demo/between") == 201

    await run(cluster, f"encryption rotate {saved(NEW_KEY)}", "n2")
    await restart(cluster, "n1", "n2", **NEW)
    assert await key_problems(cluster) == ""
    await read_both_kinds(cluster, "n1")
    await read_back(cluster, {"between": MARKER})
    await restart(cluster, "n3")
    assert (await request(cluster, "n3", "/v1/files/demo/small"))[0] == 503
    await assert_disks_reveal_nothing(cluster)


async def test_member_that_was_out_stores_nothing_plain(make_cluster, monkeypatch):
    monkeypatch.setattr(TimeLimits, "delivered_s", 0.0)
    cluster = make_cluster(timeouts=PATIENT, **ENCRYPTION)
    await cluster.start()
    await store(cluster, {"plain": b"plain"})
    await cluster.stop("n3")
    await run(cluster, "ring out n3")
    await turn_encryption_on(cluster, for_all=True)
    await cluster.launch("n3")
    await until_equal(201, lambda: put(cluster, "n3", data=FILES["large"]))
    await wait_for(cluster, "ring healing --json", r'"absent": ?\[\]')
    await read_back(cluster, {"f": FILES["large"]}, "n3")
    await assert_disks_reveal_nothing(cluster)


async def test_on_waits_for_a_member_that_could_confirm_writes_alone(make_cluster, saved):
    cluster = make_cluster(**ENCRYPTION)
    await cluster.start()
    await run(cluster, "mb loose --available")
    await cluster.stop("n3")
    await run(cluster, "ring out n3")
    assert "plain objects in bucket loose" in await run(cluster, f"encryption on {saved()}", code=2)


async def test_node_outside_the_ring_stores_nothing_plain(make_cluster):
    cluster, is_on = make_cluster(**ENCRYPTION), asyncio.Event()
    await cluster.start()
    await add_node(cluster, "n4")
    await until_equal(201, lambda: put(cluster, "n4", "demo/plain", b"plain"))

    async def slowly():
        yield MARKER
        await is_on.wait()

    slow = asyncio.create_task(put(cluster, "n4", "demo/slow", slowly()))
    await until(lambda: cluster.nodes["n4"].services.upload_buffers.held_bytes)
    await turn_encryption_on(cluster, for_all=True)
    assert await put(cluster, "n4") == 201
    is_on.set()
    assert await slow == 503
    await read_back(cluster, {"f": MARKER})
    await assert_disks_reveal_nothing(cluster)
