"""The way out after the loss of a master key, and store keys of several master keys."""

import json
import os
import re
from dataclasses import replace

import pytest

from dynafs.client import DynafsClient
from dynafs.config.master_key import key_fingerprint
from dynafs.config.time_limits import TimeLimits
from dynafs.core.ring.merge import merged
from dynafs.core.wire import features
from tests.support.encryption import (
    ENCRYPTION,
    KEYLESS,
    MASTER_KEY_BYTES,
    shorten_settings_cache,
    turn_encryption_on,
)
from tests.support.lost_nodes import request, run, wait_for
from tests.support.operating.master_keys import BOTH, NEW, NEW_KEY, put, restart, status
from tests.support.recovery.exports import export, files_in
from tests.support.recovery.store_keys import learn_from_earlier_release, wrapped_by
from tests.support.returning_nodes import PATIENT
from tests.support.stored_files import read_back, store

OLD = key_fingerprint(MASTER_KEY_BYTES)
FILES = {"small": os.urandom(100), "large": os.urandom(300_000)}
LATER = {"later": os.urandom(100_000)}


async def encrypted_cluster(make_cluster):
    cluster = make_cluster(timeouts=PATIENT, **ENCRYPTION)
    await cluster.start()
    await store(cluster, {"plain": b"plain"})
    await turn_encryption_on(cluster, for_all=True)
    await store(cluster, FILES)
    return cluster


async def problems(cluster, at="n1"):
    found = json.loads((await request(cluster, at, "/v1/status"))[1])["problems"]
    return [one for one in found if "key" in one["text"] or "encrypt" in one["text"]]


async def advised(cluster, at="n1"):
    """Return the last command in the advice for the only problem with keys."""
    (problem,) = await problems(cluster, at)
    return re.findall("`dynafs (.*?)`", problem["action"])[-1]


async def get(cluster, path, at="n1"):
    return (await request(cluster, at, f"/v1/files/demo/{path}"))[0]


async def post(cluster, path, body=None):
    code, answer = await request(cluster, "n1", path, "POST", json=body)
    return code, json.loads(answer)


def crash_after(services, decisions):
    last = services.cluster.view.version + decisions

    def crash(_, state):
        if state.version == last:
            raise SystemError

    services.register.observe(crash)


async def test_give_up_counts_first_and_then_costs_only_these_files(make_cluster, saved, monkeypatch, tmp_path):
    monkeypatch.setattr("dynafs.admin.encryption.unreadable_files.STEP_S", 0.0)
    monkeypatch.setattr("dynafs.admin.encryption.unreadable_files.PAGE_FILES", 2)
    shorten_settings_cache(monkeypatch)
    cluster = await encrypted_cluster(make_cluster)
    await run(cluster, "mb kept")
    await run(cluster, "versioning kept on")
    for path in "aaabbcd":
        assert await put(cluster, "n1", f"kept/{path}") == 201
    await request(cluster, "n1", "/v1/files/kept/d", "DELETE")
    uploads = [(await post(cluster, "/v1/uploads", {"bucket": "demo", "path": path}))[1]["id"] for path in "uv"]
    for upload in uploads:
        assert (await request(cluster, "n1", f"/v1/uploads/{upload}/parts/1", "PUT", data=b"x"))[0] < 300
    assert (await post(cluster, f"/v1/uploads/{uploads[1]}/complete"))[0] == 201
    await cluster.stop()
    await cluster.launch("n1", "n2", **NEW)
    await cluster.start("n3", **KEYLESS)

    command, version = await advised(cluster, "n3"), cluster.nodes["n1"].services.cluster.view.version
    plan = await run(cluster, f"{command} --dry-run", "n3")
    assert "without it: 6 objects, 4 noncurrent versions, 1 unfinished upload" in plan
    assert "kept: 3 objects, 4 noncurrent versions, 0 unfinished uploads demo: 3 objects" in plan
    assert "--yes" in await run(cluster, f"{command} {saved(NEW_KEY)}", code=2)
    assert "--saved-key" in await run(cluster, f"{command} --yes", code=2)
    assert "saved key is not" in await run(cluster, f"{command} --yes {saved()}", code=1)
    assert (await post(cluster, "/v1/encryption/give-up", {"lost": [OLD], "fingerprint": ""}))[0] == 400
    assert (await request(cluster, "n1", "/v1/encryption/give-up?after=x"))[0] == 400
    assert cluster.nodes["n1"].services.cluster.view.version == version

    assert f"{OLD} was given up" in await run(cluster, f"{command} --yes {saved(NEW_KEY)}", "n3")
    assert await problems(cluster) == []
    assert cluster.nodes["n2"].services.cluster.view.state.required_wire == 8
    for name in cluster.names:
        code, body = await request(cluster, name, "/v1/files/demo/large")
        assert (code, json.loads(body)["error"]["code"]) == (410, "master_key_given_up")
    assert (await post(cluster, f"/v1/uploads/{uploads[0]}/complete"))[0] == 410
    assert "given up" in await run(cluster, "cp dynafs://demo/large dynafs://demo/plain", code=1)
    assert (await request(cluster, "n1", f"/v1/uploads/{uploads[0]}", "DELETE"))[0] == 204
    assert (await request(cluster, "n1", "/v1/files/demo/v", "DELETE"))[0] == 204
    assert "large" in await run(cluster, "ls demo")
    readable = {"plain": b"plain"} | await store(cluster, LATER | {"small": b"again"})
    await read_back(cluster, readable, "n2")
    assert await get(cluster, "later", "n3") == 503

    await cluster.stop()
    directories = [cluster.path / name for name in cluster.names]
    found = await export(
        tmp_path / "out", *directories, options=[saved(NEW_KEY).replace("saved-key ", "master-key-file=")]
    )
    assert files_in(tmp_path / "out/demo") == readable
    assert f"{OLD}, which was lost and given up" in " ".join(str(found).split())


async def test_give_up_waits_for_members_and_a_key_that_turns_up_brings_the_files_back(
    make_cluster, saved, monkeypatch
):
    monkeypatch.setattr(TimeLimits, "delivered_s", 0.0)
    cluster = await encrypted_cluster(make_cluster)
    await restart(cluster, "n1", "n2", **NEW)
    command = f"encryption give-up --yes {saved(NEW_KEY)}"
    assert f"{OLD} is on n3" in await run(cluster, command, code=1)
    body = {"lost": [OLD], "fingerprint": key_fingerprint(NEW_KEY)}
    assert (await post(cluster, "/v1/encryption/give-up", body))[0] == 409
    await cluster.stop("n3")
    await run(cluster, re.search("`dynafs (.*?)`", await run(cluster, command, code=2))[1])
    assert "n3 is out and was not asked" in await run(cluster, command)
    assert await get(cluster, "small") == 410
    await store(cluster, LATER, w=2)

    await cluster.launch("n3")
    await wait_for(cluster, "ring healing --json", r'"absent": ?\[\]')
    assert f"{OLD}, which is on n3" in await run(cluster, "encryption status")
    await restart(cluster, "n3", **BOTH)
    await run(cluster, f"{await advised(cluster)} {saved(NEW_KEY)}")
    await restart(cluster, "n3", **NEW)
    assert (await problems(cluster), (await status(cluster))["other_keys"]) == ([], [])
    await read_back(cluster, FILES | LATER, "n3")


async def test_without_any_key_the_defaults_go_and_then_encryption(make_cluster, saved, monkeypatch):
    shorten_settings_cache(monkeypatch)
    cluster = await encrypted_cluster(make_cluster)
    for bucket in ("one", "two"):
        await run(cluster, f"mb {bucket}")
        await run(cluster, f"encryption bucket {bucket} on")
    await restart(cluster, encryption={})
    assert await put(cluster, "n2") == 503
    await run(cluster, "encryption on --no-all", "n2")
    await run(cluster, "encryption bucket one off", "n3")
    assert (await put(cluster, "n2"), await put(cluster, "n2", "one/f")) == (201, 201)
    async with DynafsClient(cluster.url("n1")) as client:
        assert not (await client.turn_on_encryption("", for_all=False)).is_for_all

    assert "encryption is off" in await run(cluster, f"{await advised(cluster, 'n2')} --yes", "n2")
    assert await problems(cluster) == []
    assert (await get(cluster, "small"), await put(cluster, "n3", "two/f")) == (410, 501)
    await run(cluster, "encryption bucket two off")
    assert await put(cluster, "n3", "two/f") == 201

    await restart(cluster, **NEW)
    await run(cluster, f"encryption on --all {saved(NEW_KEY)}")
    await read_back(cluster, await store(cluster, LATER), "n2")
    assert await get(cluster, "small") == 410


@pytest.mark.parametrize("decided", [2, 3])
async def test_interrupted_give_up_stores_nothing_plain_and_is_finished_by_the_next(make_cluster, saved, decided):
    cluster = await encrypted_cluster(make_cluster)
    await restart(cluster, **NEW)
    crash_after(cluster.nodes["n1"].services, decided)
    with pytest.raises(SystemError):
        await cluster.nodes["n1"].services.encryption.give_up([OLD], key_fingerprint(NEW_KEY))
    await restart(cluster, **NEW)
    assert await put(cluster, "n1") == 503
    await run(cluster, f"{await advised(cluster)} {saved(NEW_KEY)}", "n2")
    await read_back(cluster, await store(cluster, LATER), "n3")
    assert (await problems(cluster), await get(cluster, "small")) == ([], 410)


async def test_key_is_lost_after_an_interrupted_first_on(make_cluster, saved):
    cluster = make_cluster(timeouts=PATIENT, **ENCRYPTION)
    await cluster.start()
    crash_after(cluster.nodes["n1"].services, 1)
    with pytest.raises(SystemError):
        await turn_encryption_on(cluster)
    await restart(cluster, **NEW)
    assert "give-up" in await run(cluster, f"encryption on {saved(NEW_KEY)}", code=1)
    assert "0 objects" in await run(cluster, f"{await advised(cluster)} --yes {saved(NEW_KEY)}")
    await run(cluster, "encryption on --all")
    await read_back(cluster, await store(cluster, LATER), "n3")
    assert await problems(cluster) == []


async def with_a_second_set(make_cluster, kind):
    """Return a cluster whose files are under the old master key, and LATER under the new one with the same id."""
    cluster = await encrypted_cluster(make_cluster)
    theirs = wrapped_by(NEW_KEY, os.urandom(32))
    if kind == "kept":
        await learn_from_earlier_release(cluster, theirs)
    else:
        ours = cluster.nodes["n1"].services.cluster.view.state
        both = merged(replace(ours, store_keys=theirs, descent=()), ours)
        for node in cluster.nodes.values():
            await node.services.register.learn(both)
    await restart(cluster, **NEW)
    await store(cluster, LATER)
    assert await get(cluster, "small") == 503
    assert f"{OLD}, which no running node has" in (await problems(cluster))[0]["text"]
    return cluster


@pytest.mark.parametrize("kind", ["merged", "kept"])
async def test_rotation_leaves_a_closed_set_and_takes_over_an_open_one(make_cluster, saved, kind):
    cluster = await with_a_second_set(make_cluster, kind)
    assert "which no running node has" in await run(cluster, f"encryption rotate {saved(NEW_KEY)}")
    await restart(cluster, "n2", **BOTH)
    assert "need no previous key" in await run(cluster, f"encryption rotate {saved(NEW_KEY)}")
    await restart(cluster, **NEW)
    assert await problems(cluster) == []
    await read_back(cluster, FILES | LATER, "n3")
    assert not any(node.services.register.kept_keys.sets for node in cluster.nodes.values())


@pytest.mark.parametrize("kind", ["merged", "kept"])
async def test_giving_up_one_set_spares_the_other_with_the_same_ids(make_cluster, saved, kind):
    cluster = await with_a_second_set(make_cluster, kind)
    assert "up to 3 objects" in await run(cluster, f"{await advised(cluster)} --yes {saved(NEW_KEY)}")
    await read_back(cluster, LATER, "n2")
    assert (await problems(cluster), await get(cluster, "small")) == ([], 410)


async def test_rotation_drops_a_set_that_has_only_keys_of_another(make_cluster, saved):
    cluster = await encrypted_cluster(make_cluster)
    services = cluster.nodes["n1"].services
    await services.upgrade.require(features.STORE_KEY_SETS)
    twin = wrapped_by(MASTER_KEY_BYTES, services.keyring.find(1)).sets
    await services.consensus.amend(lambda state: state.with_store_keys(state.store_keys.with_others(twin)))
    await run(cluster, f"encryption rotate {saved()}")
    assert not services.keyring.stored.others
    await read_back(cluster, FILES)
