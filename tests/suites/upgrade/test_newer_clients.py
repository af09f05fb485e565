"""The commands, fsspec and the console across the last release and this checkout, in both directions.

As in a rolling upgrade, n1 runs the last release, and the other nodes run today's code. Today's clients call n1, and
those of the last release call n2. The console's files come from a node of the client's release. n3 shows what an action
has stored.
"""

import asyncio
import json
import shlex
from contextlib import AsyncExitStack
from functools import partial

import pytest
import pytest_asyncio

from dynafs.client import DynafsClient
from dynafs.errors import DynafsError
from tests.support.actions import operator_table
from tests.support.actions import scene as scenes
from tests.support.actions.stage import NAMED, ROWS, TOKEN, connect_stage, prepare
from tests.support.cli.folders import _own_home
from tests.support.commands import PIPE, start_command
from tests.support.encryption import ENCRYPTION, MASTER_KEY
from tests.support.local_cluster import LocalCluster, shares_cluster
from tests.support.policy_documents import document, statement
from tests.support.ports import free_port
from tests.support.releases import RELEASES, release
from tests.support.waiting import until

__all__ = ["_own_home", "prepare"]
pytestmark = shares_cluster
#: The release of the clients.
DIRECTIONS = ("today", "last")
#: The trash exists only once the upgrade is finished.
SHARED_ROWS = [row for row in ROWS if not row.name.startswith("trash")]
#: Commands without a row in the table of actions.
OTHER_COMMANDS = """
    ls, ls -r $B, stat $B/d/a, du $B, tree $B, mb $B-new, share $B/d/a, explain $B/d/a, quota, audit, logs, lost,
    space, hints, jobs, scrub, notify list $B, target list, oidc list, policy show $B, public list, key list,
    key create $B-new, key show $B, key check $B read $B/first/, key policy show $B, config show, encryption status,
    ring status, ring history, ring locate $B/d/a, ring plan, ring transfers, ring throttle 0,
    group create $B-staff, group add $B-staff $B, group attach $B-staff readonly, group list, group show $B-staff,
    named-policy show readonly, key attach $B readonly, key allow $B self-service, key disable $B, key enable $B,
    account list, space orphans, audit $B, audit $B/d/, audit $B/d/a"""
#: {address: what stands there when the view is drawn}
VIEWS = {
    "files/": ".bucket", "files/$B/": ".grid-row", "buckets/$B": ".settings", "cluster": ".health",
    "cluster/change": ".members", "nodes/n1": ".jobs", "activity": ".health", "keys": ".key, .empty",
}  # fmt: skip
#: This costs far less than loading the console again.
NAVIGATE = "path => { history.pushState(null, '', path); dispatchEvent(new PopStateEvent('popstate')); }"


def old_config(settings, s3_address):
    """Return a settings file with only what the last release knows."""
    node = settings.node
    members = ", ".join(f'{{node = "{one.node}", address = "{one.address}"}}' for one in settings.cluster.members)
    return f"""
        node = {{name = "{node.name}", data_dir = "{node.data_dir}", listen = "{node.listen}"}}
        http = {{listen = "{settings.http.listen}", token = "{TOKEN}"}}
        s3 = {{listen = "{s3_address}"}}
        encryption = {{master_key = "{MASTER_KEY}"}}
        storage = {{soft_mark = 1.0, hard_mark = 1.0, reserve_mark = 1.0}}
        timeouts = {{request_s = {settings.timeouts.request_s}, ping_timeout_s = 20.0, reconnect_max_s = 0.2}}
        [cluster]
        id = "{settings.cluster.id}"
        secret = "{settings.cluster.secret}"
        partitions = {settings.cluster.partitions}
        members = [{members}]
    """


async def launch_old(stack, cluster, name, s3_address):
    source = release(RELEASES[-1], cluster.path)
    config = cluster.path / f"{name}.toml"
    config.touch(0o600)
    config.write_text(old_config(cluster.settings(name), s3_address))
    with (cluster.path / f"{name}.log").open("wb") as log:
        process = await start_command("serve", "--config", config, stdout=log, stderr=log, source=source)
    stack.push_async_callback(process.wait)
    stack.callback(process.kill)


async def has_joined(url):
    async with DynafsClient(url, TOKEN, is_ring_aware=False) as client:
        try:
            view = await client.json("GET", "/v1/cluster", dict)
        except DynafsError:
            return False
    return view["is_refilled"] and all(view["is_up"].values())


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def mixed(tmp_path_factory):
    asyncio.get_running_loop().set_debug(False)  # it records a stack for each callback of thousands of requests
    cluster = LocalCluster(tmp_path_factory.mktemp("mixed"), http={"token": TOKEN}, **ENCRYPTION)
    s3_addresses = {name: f"127.0.0.1:{free_port()}" for name in ("n1", "n2")}
    async with AsyncExitStack() as stack:
        await launch_old(stack, cluster, "n1", s3_addresses["n1"])
        stack.push_async_callback(cluster.stop)
        await cluster.launch("n2", s3={"listen": s3_addresses["n2"]})
        await cluster.launch("n3")
        for name in reversed(cluster.names):
            await until(partial(has_joined, cluster.url(name)), 90)
        stage = await connect_stage(stack, cluster, s3_addresses["n1"], TOKEN, "n3")
        stage.pages = {}
        yield stage, s3_addresses


async def last_command(source, *arguments, url, data=b""):
    """Like `dynafs`, with the command of a checkout."""
    streams = {"stdin": PIPE, "stdout": PIPE, "stderr": PIPE}
    process = await start_command(*arguments, variables={"DYNAFS_URL": url}, source=source, **streams)
    out, err = await process.communicate(data)
    return process.returncode, out.decode(), err.decode()


@pytest.fixture(params=DIRECTIONS)
def stage(mixed, request, monkeypatch):
    stage, s3_addresses = mixed
    called, own = ("n1", "n2") if request.param == "today" else ("n2", "n1")
    if request.param == "last":
        monkeypatch.setattr(scenes, "dynafs", partial(last_command, release(RELEASES[-1], stage.cluster.path)))
    # Each release's console keeps its own page, whatever the order of the tests.
    stage.page = stage.pages.get(own)
    stage.called = called
    stage.relay.node_url = stage.cluster.url(called)
    stage.relay.s3_url = f"http://{s3_addresses[called]}"
    stage.relay.console_url = stage.cluster.url(own)
    yield stage
    stage.pages[own] = stage.page


@pytest.mark.parametrize(
    ("stage", "row"),
    # fsspec runs in this process, which has only today's code.
    [
        *(("today", row) for row in SHARED_ROWS),
        *(("last", row) for row in SHARED_ROWS if not row.name.startswith("fs.")),
    ],
    indirect=["stage"],
    ids=lambda one: one if isinstance(one, str) else one.name,
)
async def test_action_is_done(stage, prepare, row):
    scene = await prepare(row)
    assert not await row.run(scene)
    done = {place.replace("node=n1", f"node={stage.called}"): fact for place, fact in row.done.items()}
    assert not await scene.unmet(done)
    if row.name == "encryption on":  # it would apply to the objects of later scenes
        await operator_table.clear(scene.other)


async def test_other_commands_succeed(prepare):
    scene = await prepare(NAMED["get"])
    await operator_table.key(scene)
    failures = {line.strip(): await scene.command(line) for line in OTHER_COMMANDS.split(",")}
    assert not {line: failure for line, failure in failures.items() if failure}
    assert not await scene.command("key policy set $B -", document(statement(Principal="$B")))
    # Their exit codes tell the health of the cluster.
    for line in ("status", "census", "ring check"):
        _, out, err = await scenes.dynafs(*shlex.split(line), "--json", url=scene.url)
        assert "error" not in json.loads(out), err


@pytest.mark.parametrize("stage", ["today"], indirect=True)
async def test_the_trash_says_what_to_upgrade(stage, prepare):
    scene = await prepare(NAMED["get"])
    for line in ("trash $B", "trash $B --keep 7d", "trash $B --empty --yes"):
        assert "upgrade the older one" in await scene.command(line)
    newer = f"--url {stage.cluster.url('n2')} --token {TOKEN}"
    _, shown, _ = await scenes.dynafs("trash", scene.bucket, *newer.split())
    assert "off until the upgrade is finished" in shown
    for line in ("trash $B --keep 7d", "trash $B --empty --yes"):
        assert "upgrade n1 first" in await scene.command(f"{line} {newer}")
    assert "upgrade n1 first" in await scene.command(f"apply -f - {newer}", '[buckets.$B]\ntrash_keep = "7d"')


async def test_views_are_drawn_without_a_refused_call(prepare):
    scene = await prepare(NAMED["files/removing.js"])
    from tests.support.browser import ORDERLY_REQUESTS, WAIT_MS_MAX  # noqa: PLC0415

    problems = []

    def note(response):
        if response.status >= 400:
            problems.append(f"{response.status} {response.url}")

    async with await scene.page.context.browser.new_page() as page:
        page.set_default_timeout(WAIT_MS_MAX)
        page.on("response", note)
        page.on("pageerror", problems.append)
        await page.add_init_script(ORDERLY_REQUESTS)
        await page.goto(f"{scene.url}/ui/transfers")
        await page.locator(".empty").wait_for()
        for view, sign in VIEWS.items():
            await page.evaluate(NAVIGATE, scene.expand(f"/ui/{view}"))
            await page.locator(sign).first.wait_for()
            await page.evaluate("readsEnded()")
    assert not problems
