"""Each action of the table meets overlapping names, a write that arrives meanwhile, a stale node and failing calls."""

import asyncio
import errno
import json
import os
from contextlib import AsyncExitStack
from functools import partial
from types import SimpleNamespace

import pytest
import pytest_asyncio

from tests.support.actions import operator_table, races, table
from tests.support.actions.drivers import request
from tests.support.actions.scene import OBJECTS, is_change
from tests.support.actions.stage import CONSOLE, NAMED, ROWS, TOKEN, connect_stage, open_console, prepare
from tests.support.actions.table import VERSIONED, delete, write
from tests.support.cli.folders import _own_home
from tests.support.encryption import ENCRYPTION
from tests.support.local_cluster import LocalCluster, shares_cluster
from tests.support.ports import free_port

__all__ = ["_own_home", "prepare"]
pytestmark = shares_cluster


def each(rows):
    return pytest.mark.parametrize("row", list(rows), ids=lambda row: row.name)


async def open_stage(stack, path, token):
    """With a token, the cluster also has a master key and S3."""
    cluster = LocalCluster(path, **({"http": {"token": token}, **ENCRYPTION} if token else {}))
    s3_address = f"127.0.0.1:{free_port()}"
    stack.push_async_callback(cluster.stop)
    await cluster.launch("n1", **({"s3": {"listen": s3_address}} if token else {}))
    await cluster.launch("n2", "n3")
    await cluster.wait_connected(token)
    return await connect_stage(stack, cluster, s3_address, token, "n2")


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def stages(tmp_path_factory):
    asyncio.get_running_loop().set_debug(False)  # it records a stack for each callback of thousands of requests
    async with AsyncExitStack() as stack:
        yield {token: await open_stage(stack, tmp_path_factory.mktemp("actions"), token) for token in ("", TOKEN)}


@pytest.fixture
def row():
    """The row of tests that `each` does not parametrize."""


@pytest.fixture
def stage(stages, row):
    return stages[TOKEN if row in (*operator_table.ROWS, *races.OF_OPERATORS) else ""]


@each(row for row in ROWS if row.overlaps)
async def test_overlapping_names_are_reported_and_cost_no_original(prepare, row):
    scene = await prepare(row)
    for run in row.overlaps:
        assert await run(scene)
        assert not await scene.unmet(OBJECTS if row.has_objects else {})


@each(row for row in ROWS if row.rival)
async def test_write_that_arrives_meanwhile_survives(stage, prepare, row):
    scene = await prepare(row)
    stage.relay.before_change = partial(row.rival.run, scene)
    failure = await row.run(scene)
    assert stage.relay.before_change is None, failure
    assert not await scene.unmet(row.rival.facts)
    assert failure or not await scene.unmet(row.done)


async def race(stage, prepare, row, *, has_rival=True):
    if row in races.OF_OPERATORS:
        await operator_table.clear(stage.other)
    scene = await prepare(row)
    if row in (*races.REFUSED[1:], *races.REFUSED_TO_OPERATORS):
        scene.page = stage.page = stage.page or await open_console(stage)
    stage.relay.before_change = partial(row.rival.run, scene) if has_rival else None
    return scene, await row.run(scene)


@each([*races.MERGED, *races.MERGED_BY_OPERATORS])
async def test_two_edits_of_one_setting_both_last(stage, prepare, row):
    scene, failure = await race(stage, prepare, row)
    assert (failure, await scene.unmet(row.done), await scene.unmet(row.rival.facts)) == ("", {}, {})


@each([*races.REFUSED, *races.REFUSED_TO_OPERATORS])
async def test_edit_is_refused_only_if_it_would_undo_another(stage, prepare, row):
    scene, failure = await race(stage, prepare, row)
    assert not await scene.unmet(row.rival.facts)
    assert "has changed" in failure
    assert not (await race(stage, prepare, row, has_rival=False))[1]


@each(races.STALE)
async def test_form_is_refused_if_the_setting_has_changed_since_it_was_shown(stage, prepare, row):
    scene = await prepare(row)
    scene.page = stage.page = stage.page or await open_console(stage)
    await row.rival.run(scene)
    assert "has changed" in await row.run(scene)
    assert not await scene.unmet(row.rival.facts)
    scene = await prepare(row)
    scene.page = stage.page
    assert (await row.run(scene), await scene.unmet(row.done)) == ("", {})


@each(ROWS)
async def test_job_is_done_through_a_stale_node(stage, prepare, row):
    """Nodes cache keys, targets and the settings of buckets, so one of those changes behind the node's back."""
    scene = await prepare(row)
    await stage.near.bucket(scene.bucket)
    rival = row.rival if row.rival and "settings" in row.rival.facts else NAMED["quota"].rival
    if row in operator_table.ROWS and not row.has_objects:
        rival = row.rival
        await stage.near.targets()
        for key_id in (scene.key_id("key"), scene.key_id("provider"), "anonymous"):
            await scene.keys("n1").find(key_id)
    await rival.run(scene)
    assert not await row.run(scene)
    assert not await scene.unmet(row.done)
    if row.done != {"settings": None}:
        assert not await scene.unmet(rival.facts)
    if row.has_objects:
        assert not await scene.unmet({"d2/a": "neighbour"})


@each(ROWS)
async def test_failing_call_is_reported_unless_all_was_done(stage, prepare, row):
    """Each distinct call fails in turn, with its retries. The console needs its reads to show a dialog."""
    seen = set()
    tried = set()
    chosen = []

    def fails(sent, body):
        call = (sent.method, sent.path.replace(scene.bucket, ""), sent.query.get("prefix"))
        if sent.path.startswith("/v1/uploads/"):
            call = sent.method
        if row in CONSOLE and not is_change(sent, body):
            return False
        seen.add(call)
        if not chosen and call not in tried:
            chosen.append(call)
        return call in chosen

    while True:
        scene = await prepare(row)
        stage.relay.fails = fails
        failure = await row.run(scene)
        assert failure or not await scene.unmet(row.done), chosen
        if not chosen:
            break
        tried.add(chosen.pop())
        if seen == tried and not failure:
            break
    assert tried


@each(
    NAMED[name]
    for name in ("rm: folders", "fs.rm", "files/removing.js", "files/relocating.js: move", "files/attributes.js")
)
async def test_job_is_done_in_a_bucket_without_conditions(prepare, row):
    scene = await prepare(row, consistency="available", w=3)
    assert not await row.run(scene)
    assert not await scene.unmet(row.done)


def while_asking(monkeypatch, scene, change):
    """Let another client make a change before the answer "yes"."""
    loop = asyncio.get_running_loop()
    monkeypatch.setattr(
        "typer.confirm", lambda *_, **__: asyncio.run_coroutine_threadsafe(change(scene), loop).result()
    )
    monkeypatch.setattr("dynafs.cli.files.removal.sys", SimpleNamespace(stdin=SimpleNamespace(isatty=lambda: True)))


@pytest.mark.parametrize("consistency", ["strong", "available"])
async def test_rm_keeps_the_same_contents_written_during_its_question(prepare, monkeypatch, consistency):
    scene = await prepare(NAMED["rm"], consistency=consistency, w=3)
    while_asking(monkeypatch, scene, request("/files/$B/d/a", "outer"))
    assert "d/a: it changed" in await scene.command("rm -r $B/d")
    assert not await scene.unmet({"d/a": "outer", "d/d/a": None})


@pytest.mark.parametrize("consistency", ["strong", "available"])
async def test_console_keeps_the_same_contents_written_during_its_question(prepare, consistency):
    scene = await prepare(NAMED["files/removing.js"], consistency=consistency, w=3)
    again = "await (await load('api.js')).send('PUT', `/v1/files/${bucket}/d/a`, {body: 'outer'})"
    assert "Not all objects were deleted" in await delete("d/a", again)(scene)
    assert not await scene.unmet(OBJECTS)


async def test_retention_locks_the_version_that_it_has_asked_about(prepare, monkeypatch):
    scene = await prepare(NAMED["retention"])
    while_asking(monkeypatch, scene, write("d/a").run)
    assert not await scene.command("retention $B/d/a --compliance 1d")
    assert [bool(one.retention) async for one in scene.other.versions(scene.bucket, "d/a")] == [False, True]


async def test_object_lock_keeps_a_default_that_was_set_during_its_question(prepare, monkeypatch):
    scene = await prepare(NAMED["object-lock"])
    default = {"default_retention": {"mode": "governance", "days": 1}}
    while_asking(monkeypatch, scene, request("/buckets/$B/object-lock", default))
    assert "changed meanwhile" in await scene.command("object-lock $B on")
    assert not await scene.unmet({"settings": "governance"})


async def test_console_cancels_no_rule_that_it_has_not_shown(prepare):
    scene = await prepare(NAMED["files/rule_waits.js: cancel"])
    options = json.dumps({"json": {"rules": [table.OUR_RULE, table.THEIR_RULE]}})
    adding = f"await (await load('api.js')).call('PUT', '/v1/buckets/$B/lifecycle', {options})"
    failure = await table.waiting_rule("Cancel change", meanwhile=adding)(scene)
    assert not await scene.unmet({"settings": "theirs"})
    assert "changed meanwhile" in failure


@each([NAMED["ring commit"]])
async def test_commit_begins_no_change_that_it_has_not_shown(stage, prepare, row):
    scene = await prepare(row)
    stage.relay.before_change = partial(operator_table.STAGED.run, scene)
    assert await row.run(scene)
    assert len((await scene.other.ring_plan()).staged) == 2


async def test_put_refuses_two_files_of_one_name_even_with_versioning(prepare):
    scene = await prepare(NAMED["put"])
    await VERSIONED(scene)
    assert "would both become" in await scene.command("put $L/up/a $L/up/sub/a $B/")
    assert not [one async for one in scene.other.versions(scene.bucket, "a")]
    assert not await scene.command("put $L/up/a $L/up/sub/../a $B/")


async def test_stale_node_answers_with_the_rules_that_are_stored(stage, prepare):
    scene = await prepare(NAMED["lifecycle"])
    await stage.near.bucket(scene.bucket)
    await NAMED["lifecycle"].rival.run(scene)
    rules = (await scene.other.bucket(scene.bucket)).lifecycle
    assert (await stage.near.set_lifecycle(scene.bucket, rules)).lifecycle == rules


@each(NAMED[name] for name in ("put: folder", "sync: up", "fs.put"))
async def test_local_file_whose_stat_fails_is_a_failure(prepare, monkeypatch, row):
    scene = await prepare(row)
    # Permissions do not stop root, but a path beyond PATH_MAX does. Its folder can still be listed.
    folder = scene.folder / "up"
    while len(str(folder)) < 3850:
        folder /= "f" * 200
    folder.mkdir(parents=True)
    with monkeypatch.context() as patch:
        patch.chdir(folder)
        os.close(os.open("n" * 250, os.O_CREAT))
    assert "name too long" in await row.run(scene)


async def test_folder_that_a_download_cannot_make_is_a_failure(prepare, monkeypatch):
    scene = await prepare(NAMED["sync: down"])
    await scene.other.put(scene.bucket, "d/empty/", b"")
    mkdir = os.mkdir

    def on_full_disk(path, *arguments):
        if str(path).endswith("/empty"):
            raise OSError(errno.ENOSPC, "no space left", str(path))
        mkdir(path, *arguments)

    monkeypatch.setattr(os, "mkdir", on_full_disk)
    assert "no space left" in await NAMED["sync: down"].run(scene)
