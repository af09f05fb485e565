"""What `restore` says when the time that it is asked for cannot be restored, in buckets without a trash."""

import json

import pytest

from dynafs.client import DynafsClient
from dynafs.core.files.lifecycle import Lifecycle, LifecycleRule
from dynafs.errors import ServerRefused
from tests.support.cli.in_process import dynafs
from tests.support.cli.terminals import typed
from tests.support.history import current, moment


@pytest.fixture
async def client(make_cluster):
    cluster = make_cluster(count=1, n=1, r=1, w=1, healing={"trash_keep_s": 0})
    await cluster.start()
    async with DynafsClient(cluster.url()) as opened:
        await opened.make_bucket("work")
        await opened.set_versioning("work", "enabled")
        yield opened


async def run(client, line):
    return await dynafs(*line.split(), url=client.url)


async def test_restore_says_that_all_versions_are_gone(client):
    await client.put("work", "a/1", b"good")
    then = await moment()
    await run(client, "rm -r --all-versions work --yes")
    code, out, err = await run(client, f"restore work --at {then}")
    assert (code, out) == (1, "nothing can be restored: 'work' has no versions\n")
    assert "either nothing was ever stored there, or all versions were removed" in err
    assert (await run(client, f"restore work --at {then} --strict"))[0] == 1
    assert (await typed(client, f"dynafs restore work --at {then}"))[0] == 1
    code, _, err = await run(client, f"restore work/a --at {then}")
    assert (code, "'work/a' has no versions" in err) == (1, True)
    assert "were removed" in (await client.restore("work", at=then)).warnings[0]


async def test_restore_does_not_claim_that_a_wiped_bucket_was_empty(client):
    await client.put("work", "a", b"good")
    then = await moment()
    await run(client, "rm -r --all-versions work --yes")
    await client.put("work", "note", b"pay")
    code, _, err = await run(client, f"restore work --at {then} --dry-run")
    assert (code, "an object whose versions were all permanently removed leaves no trace" in err) == (1, True)
    assert not (await client.restore("work", at=then, dry_run=True)).is_complete


async def test_restore_says_why_a_version_is_missing(client):
    await client.put("work", "a", b"intact")
    good, then = await client.put("work", "b", b"good"), await moment()
    await client.put("work", "b", b"bad")
    await run(client, f"rm work/b --version-id {good.version_id}")
    code, out, err = await run(client, f"restore work --at {then} --json")
    assert code == 1
    for text in err, json.loads(out)["warnings"][0]:
        assert "some objects existed then, but their versions of that time were removed" in text


async def test_removed_newest_version_leaves_a_gap(client):
    await client.put("work", "a", b"older")
    good, then = await client.put("work", "a", b"good"), await moment()
    await run(client, f"rm work/a --version-id {good.version_id}")
    code, _, err = await run(client, f"restore work --at {then}")
    assert (code, "the newest versions of some objects were removed" in err) == (1, True)
    assert "a: its version of that time is not kept" in err
    with pytest.raises(ServerRefused, match="not kept"):
        await client.get("work", "a", at=then)
    later = await moment()
    assert await client.get("work", "a", at=later) == b"older"
    code, _, err = await run(client, f"restore work --at {later} --strict")
    assert (code, "the remaining versions show no change since then" in err) == (0, True)


@pytest.mark.parametrize("older", ["version", "marker", "current again"])
async def test_version_removed_between_two_others_leaves_a_gap(client, tmp_path, older):
    await client.put("work", "a", b"older")
    if older == "marker":
        await client.delete("work", "a")
    kept = await moment()
    removed, then = await client.put("work", "a", b"good"), await moment()
    if older == "current again":
        await run(client, f"rm work/a --version-id {removed.version_id}")
        kept = await moment()
    await client.put("work", "a", b"bad")
    if older != "current again":
        await run(client, f"rm work/a --version-id {removed.version_id}")

    for command in ("restore work", "ls work", f"get -r work {tmp_path / 'past'}", f"get work/a {tmp_path / 'a'}"):
        code, _, err = await run(client, f"{command} --at {then}")
        assert (code != 0, "not kept" in err, "a: its" in err or "work/a" in err) == (True, True, True), command
    assert await current(client, "work") == {"a": b"bad"}
    assert (await run(client, f"ls work --at {kept}"))[0] == 0
    await client.restore("work", at=kept)
    assert await current(client, "work") == ({} if older == "marker" else {"a": b"older"})


async def test_rule_that_keeps_the_newest_versions_fails_only_a_restore_that_lacks_one(client):
    removed, lost = await client.put("work", "a", b"1"), await moment()
    await client.put("work", "a", b"2")
    kept = await moment()
    await client.put("work", "a", b"3")
    await client.set_lifecycle("work", Lifecycle((LifecycleRule(id="few", keep_noncurrent=5),)))
    await run(client, f"rm work/a --version-id {removed.version_id}")
    for command in ("ls", "restore"):
        assert (await run(client, f"{command} work --at {lost}"))[0] == 1
        assert (await run(client, f"{command} work --at {kept}"))[0] == 0
    assert await current(client, "work") == {"a": b"2"}


@pytest.mark.parametrize("command", ["ls work", "ls -r work --json", "get -r work {}"])
async def test_view_of_the_past_fails_if_it_may_be_incomplete(client, tmp_path, command):
    command = command.format(tmp_path / "past")
    await client.put("work", "a", b"kept")
    await client.put("work", "b", b"older")
    removed, then = await client.put("work", "b", b"good"), await moment()
    assert (await run(client, f"{command} --at {then}"))[0] == 0
    await run(client, f"rm work/b --version-id {removed.version_id}")
    code, _, err = await run(client, f"{command} --at {then}")
    assert (code != 0, "b: its version of that time is not kept" in err) == (True, True)
    await client.set_versioning("work", "suspended")
    code, out, err = await run(client, f"{command} --at {await moment()}")
    assert (code, bool(out), "may be missing" in err) == (1, True, True)


async def test_time_before_the_bucket_is_refused_in_every_way(client):
    await client.put("work", "a", b"good")
    for option in ("", "--strict"):
        code, _, err = await run(client, f"restore work --at 1h {option}")
        assert (code, "did not exist then" in err) == (2, True)
    with pytest.raises(ServerRefused, match="did not exist then"):
        await client.restore("work", at="1h")
    with pytest.raises(ServerRefused, match="did not exist then"):
        await client.json("POST", "/v1/restores/work", dict, data=b'{"at": "1h"}')
    assert await current(client, "work") == {"a": b"good"}


async def test_restore_refuses_a_bucket_without_versioning(client):
    await client.make_bucket("plain")
    await client.set_versioning("work", "suspended")
    for bucket, reason in ("plain", "versioning was never enabled"), ("work", "enable versioning"):
        code, _, err = await run(client, f"restore {bucket} --at now")
        assert (code, reason in err) == (1, True)
