"""Today's commands, fsspec and console against a node of each of the last two releases.

One of the two old nodes answers all calls of a test. The third node runs today's code, as in a rolling upgrade: it
serves the console's files, and shows what an action has stored.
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
from tests.support.actions.stage import NAMED, ROWS, TOKEN, connect_stage, prepare
from tests.support.cli.folders import _own_home
from tests.support.cli.in_process import dynafs
from tests.support.commands import start_command
from tests.support.encryption import ENCRYPTION, MASTER_KEY
from tests.support.local_cluster import LocalCluster, shares_cluster
from tests.support.policy_documents import document, statement
from tests.support.ports import free_port
from tests.support.processes import PatientCluster
from tests.support.releases import RELEASES, release
from tests.support.waiting import until

__all__ = ["_own_home", "prepare"]
pytestmark = shares_cluster
OLD = {"n1": RELEASES[-2], "n2": RELEASES[-1]}
#: Every action meets the older release. The newer one accepts all that the older one does, so it gets only the actions
#: whose requests depend most on the answers of a node.
SAMPLE = (
    "put", "get", "mv", "rm: folders", "sync: up", "quota", "lifecycle", "versioning", "apply", "export", "mirror",
    "key policy set", "fs.put", "fs.get", "files/quota.js", "files/changes.js", "files/moving.js", "transfers/tray.js",
)  # fmt: skip
#: Commands without a row in the table of actions.
OTHER_COMMANDS = """
    ls, ls -r $B, stat $B/d/a, du $B, tree $B, mb $B-new, share $B/d/a, explain $B/d/a, quota, audit, logs, lost,
    space, hints, jobs, scrub, notify list $B, target list, oidc list, policy show $B, public list, key list,
    key create $B-new, key show $B, key check $B read $B/first/, key policy show $B, config show, encryption status,
    ring status, ring history, ring locate $B/d/a, ring plan, ring transfers, ring throttle 0"""
#: {address: what stands there when the view is drawn}
VIEWS = {
    "files/": ".bucket", "files/$B/": ".grid-row", "buckets/$B": ".settings", "cluster": ".health",
    "cluster/change": ".members", "nodes/n1": ".jobs", "activity": ".health", "keys": ".key, .empty",
}  # fmt: skip
#: This costs far less than loading the console again.
NAVIGATE = "path => { history.pushState(null, '', path); dispatchEvent(new PopStateEvent('popstate')); }"


def old_config(settings, s3_address):
    """Return a settings file with only what the old releases know."""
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


async def launch_old(stack, cluster, name, commit, s3_address):
    source = release(commit, cluster.path)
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
    s3_addresses = {name: f"127.0.0.1:{free_port()}" for name in OLD}
    async with AsyncExitStack() as stack:
        for name, commit in OLD.items():
            await launch_old(stack, cluster, name, commit, s3_addresses[name])
        stack.push_async_callback(cluster.stop)
        await cluster.launch("n3")
        for name in reversed(cluster.names):
            await until(partial(has_joined, cluster.url(name)), 90)
        stage = await connect_stage(stack, cluster, s3_addresses["n1"], TOKEN, "n3")
        stage.relay.console_url = cluster.url("n3")
        yield stage, s3_addresses


@pytest.fixture(params=OLD, ids=OLD.get)
def stage(mixed, request):
    stage, s3_addresses = mixed
    stage.relay.node_url = stage.cluster.url(request.param)
    stage.relay.s3_url = f"http://{s3_addresses[request.param]}"
    return stage


@pytest.mark.parametrize(
    ("stage", "row"),
    [*(("n1", row) for row in ROWS if row.name != "key import-minio"), *(("n2", NAMED[name]) for name in SAMPLE)],
    indirect=["stage"],
    ids=lambda one: OLD[one] if isinstance(one, str) else one.name,
)
async def test_action_is_done(prepare, row):
    scene = await prepare(row)
    assert not await row.run(scene)
    assert not await scene.unmet(row.done)
    if row.name == "encryption on":  # it would apply to the objects of later scenes
        await operator_table.clear(scene.other)


async def test_import_of_minios_users_asks_for_the_upgrade(prepare):
    row = NAMED["key import-minio"]
    assert "upgrade all nodes" in await row.run(await prepare(row))


async def test_other_commands_succeed(prepare):
    scene = await prepare(NAMED["get"])
    await operator_table.key(scene)
    failures = {line.strip(): await scene.command(line) for line in OTHER_COMMANDS.split(",")}
    assert not {line: failure for line, failure in failures.items() if failure}
    assert not await scene.command("key policy set $B -", document(statement(Principal="$B")))
    # Their exit codes tell the health of the cluster.
    for line in ("status", "census", "ring check"):
        _, out, err = await dynafs(*shlex.split(line), "--json", url=scene.url)
        assert "error" not in json.loads(out), err


async def test_commands_for_teams_name_the_older_node(prepare):
    scene = await prepare(NAMED["get"])
    await operator_table.key(scene)
    for line in (
        "group list", "group create staff", "named-policy show readonly", "account create ci", "key disable $B",
        "key attach $B readonly", "key allow $B self-service", "key create new --group staff",
    ):  # fmt: skip
        assert "upgrade the older one" in await scene.command(line), line


@pytest.mark.parametrize("commit", OLD.values())
async def test_orphans_are_freed_or_refused_before_a_reclaim(commit, tmp_path):
    """A node on its own, because freeing needs the answer of every member."""
    nodes = PatientCluster(tmp_path / "cluster", 1)
    async with AsyncExitStack() as stack:
        stack.push_async_callback(nodes.stop)
        await nodes.start(source=release(commit, tmp_path))
        client = await stack.enter_async_context(DynafsClient(nodes.url("n1")))
        code, _, err = await dynafs("space", "orphans", "--free", "--yes", url=nodes.url("n1"))
        if "/v1/space/orphans" in (await client.json("GET", "/openapi.json", dict))["paths"]:
            assert code == 0, err
        else:
            assert "upgrade the older one" in err
            assert (await client.json("GET", "/v1/space/reclaim", dict))["nodes"][0]["state"] == "none"


async def test_views_are_drawn_without_a_refused_call(prepare):
    scene = await prepare(NAMED["files/changes.js"])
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


@pytest.mark.parametrize("stage", ["n1"], indirect=True)
async def test_console_disables_a_key_at_a_new_node_beside_old_ones(stage, prepare):
    """Old nodes would ignore the flag, so the key gets an expiry."""
    scene = await prepare(NAMED["keys/expiry.js"])
    stage.relay.node_url = stage.cluster.url("n3")
    buttons = "view.append(...it.expiryButtons(key, nothing))"
    assert not await operator_table.in_view("keys/expiry.js", buttons, "Disable $B-name", "Disable")(scene)
    assert not await scene.unmet({"key": "!expires_unix_ms=0"})
