"""`dynafs config show` and `dynafs logs` with real processes."""

import json
import re

from dynafs import __version__
from dynafs.client import DynafsClient
from tests.support.lost_nodes import run, wait_for
from tests.support.machines import Machine
from tests.support.managed_node import port_variables, serving
from tests.support.processes import PatientCluster


async def settings_of(client, node):
    return {one.name: (one.value, one.source, one.detail) for one in (await client.node_settings(node)).nodes[node]}


async def test_a_managed_node_names_the_layer_that_wins(tmp_path):
    data, file, token = tmp_path / "data", tmp_path / "red\x1b[31m.toml", "the-token-of-this-test"
    file.write_text('[healing]\nout_after_s = "10m"\nhint_age_s = 1000\nwalk_interval_s = 1000\n')
    variables = port_variables() | {"DYNAFS_HEALING_HINT_AGE_S": "2000", "DYNAFS_HEALING_WALK_INTERVAL_S": "2000"}
    options = "--data", str(data), "--config", str(file), "--name=a", "--set=healing.walk_interval_s=3000"
    url = f"http://{variables['DYNAFS_HTTP_LISTEN']}"
    async with serving(tmp_path / "log", "serve", *options, DYNAFS_HTTP_TOKEN=token, **variables):
        file.write_text("")
        async with DynafsClient(url, token) as client:
            found = await settings_of(client, "a")
        shell = Machine(tmp_path, "a")
        shell.url, shell.token = url, token
        text = await shell.ok("config", "show") + await shell.ok("logs")
        changed = set(re.findall(r"^(\S+) = ", await shell.ok("config", "show", "--changed"), re.MULTILINE))
        for_programs = json.loads(await shell.ok("config", "show", "--changed", "--json"))["nodes"]["a"]
    assert {one["name"] for one in for_programs} == {name for name, one in found.items() if one[1] != "default"}
    assert {"healing.out_after_s", "healing.hint_age_s", "healing.walk_interval_s", "node.data_dir"} <= changed
    assert not {"cluster.n", "cluster.w", "cluster.secret", "storage.cache_size_bytes"} & changed
    expected = {
        "healing.rebuild_after_s": (3600, "default", ""),
        "healing.out_after_s": (600, "file", str(file)),
        "healing.hint_age_s": (2000, "environment", "DYNAFS_HEALING_HINT_AGE_S"),
        "healing.walk_interval_s": (3000, "flag", "--set"),
        "node.data_dir": (str(data), "flag", "--data"),
        "cluster.n": (1, "file", str(data / "managed/settings.json")),
        "cluster.w": (1, "derived", "cluster.n"),
        "cluster.secret": (None, "file", str(data / "managed/cluster-secret")),
        "http.token": (None, "environment", "DYNAFS_HTTP_TOKEN"),
    }
    assert {name: found[name] for name in expected} == expected
    assert re.search(r"out_after_s .*red\\x1b\[31m", text)
    secrets = [(data / "managed" / name).read_text().strip()[-20:] for name in ("cluster-secret", "access-key")]
    assert [one for one in (token, *secrets, "\x1b") if one in text] == []


async def test_the_nodes_of_a_machine_show_their_own_ports_and_the_replicas_of_the_ring(tmp_path):
    machine = Machine(tmp_path, "nas")
    try:
        await machine.start([tmp_path / "a", tmp_path / "b"])
        await machine.settled(2)
        async with machine.client() as client:
            found = await settings_of(client, "nas-2")
            assert list((await client.logs("nas")).reach) == ["nas-1", "nas-2"]
            n = (await client.ring_status()).n
    finally:
        await machine.stop()
    causes = "DYNAFS_HTTP_LISTEN, the node's place on its machine"
    assert found["http.listen"] == (f"127.0.0.1:{machine.port + 2}", "derived", causes)
    assert found["cluster.n"] == (n, "ring", "")


async def test_any_node_answers_for_all_and_names_a_dead_one(tmp_path):
    nodes = PatientCluster(tmp_path / "cluster")
    try:
        await nodes.start()
        assert f"release {__version__} on n1, n2, n3" in await run(nodes, "ring status")
        text = await run(nodes, "config show node --changed")
        assert re.search(r'node.name = "n2" # file \S+/n2.toml \(n2\)', text)
        assert "one_round_writes" not in text
        assert "did you mean log.level?" in await run(nodes, "config show log.levle", code=2)
        assert "the ring has n1, n2, n3" in await run(nodes, "logs --node n9", code=1)

        await run(nodes, "mb photos", at="n2")
        assert "n2 info bucket.made bucket=photos" in await run(nodes, "logs --since 1h")
        for narrower in ("--node n3", "--level warning", "--until 1h"):
            assert "bucket.made" not in await run(nodes, f"logs {narrower}")
        newest = json.loads(await run(nodes, "logs --limit 2 --json"))
        assert (len(newest["events"]), newest["omitted"] > 3) == (2, True)
        assert "before since" in await run(nodes, "logs --since 1h --until 2h", code=1)

        await nodes.kill("n3")
        text = await run(nodes, "logs", code=1)
        assert re.search("n2: reaches back to its start at .* n3 did not answer", text)
        await wait_for(nodes, "ring status", r"on n1, n2 n3 has been down since \S+ \S+ (?!or earlier)")
    finally:
        await nodes.stop()
