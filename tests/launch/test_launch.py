"""The settings and secrets that options, variables and a data directory add up to."""

import asyncio
import os
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from dynafs.config import load_settings
from dynafs.errors import ConfigError, StoreRefused
from dynafs.launch.options import Launch
from dynafs.local.storage import open_store_in
from dynafs.local.storage.index_home import open_directory
from tests.support.cli.in_process import dynafs
from tests.support.managed_node import port_variables
from tests.support.stored_files import command

SECRET = "a secret for tests only"


def start_once(launch):
    async def create_store():
        await open_store_in(open_directory(settings, "00"), settings.storage, lambda: 0).close()

    settings = launch.prepare()
    asyncio.run(create_store())
    return settings


def settings_file(tmp_path, cluster, count=1):
    members = ", ".join(f'{{node = "n{i}", address = "127.0.0.1:{7000 + i}"}}' for i in range(1, count + 1))
    path = tmp_path / "node.toml"
    path.touch(0o600)
    path.write_text(
        f'[node]\nname = "n1"\ndata_dir = "{tmp_path}/data"\n'
        f'[cluster]\nsecret = "{SECRET}"\nmembers = [{members}]\n{cluster}'
    )
    return path


def contents(data):
    return {path: path.read_bytes() for path in data.rglob("*") if path.is_file()}


@pytest.mark.parametrize("offset", [0, 99])
def test_ports_are_fixed_and_on_loopback(tmp_path, offset):
    found = Launch(data=tmp_path, port_offset=offset).settings()
    addresses = [found.http.listen, found.s3.listen, found.peer_listen]
    assert addresses == [f"127.0.0.1:{port + offset}" for port in (8080, 8480, 7400)]
    assert found.node.gossip_port == 7500 + offset


def test_options_override_variables_which_override_the_file(tmp_path, monkeypatch):
    (tmp_path / "settings.toml").write_text("[timeouts]\nrequest_s = 7\nconnect_s = 7\ndrain_s = 7\n")
    for name, value in {"TIMEOUTS_CONNECT_S": "8", "TIMEOUTS_DRAIN_S": "8", "S3_DOMAINS": "a.test, b.test"}.items():
        monkeypatch.setenv(f"DYNAFS_{name}", value)
    found = Launch(data=tmp_path, assignments=("timeouts.drain_s=9", "node.name=007", "s3.listen=")).settings()
    assert (found.timeouts.request_s, found.timeouts.connect_s, found.timeouts.drain_s) == (7, 8, 9)
    assert (found.s3.domains, found.node.name, found.s3.listen) == (("a.test", "b.test"), "007", "")


def test_new_container_keeps_the_identity_and_secrets_of_its_volume(tmp_path, monkeypatch):
    first = start_once(Launch(data=tmp_path, assignments=("cluster.partitions=64", "cluster.id=home")))
    monkeypatch.setattr(socket, "gethostname", lambda: "3f2a9c")
    assert Launch(data=tmp_path).prepare() == first


def test_concurrent_first_starts_agree_on_their_secrets(tmp_path):
    def prepare(_):
        return Launch(data=tmp_path / "data").prepare(), (tmp_path / "data/managed/access-key").read_text()

    with ThreadPoolExecutor(4) as pool:
        assert len(set(pool.map(prepare, range(4)))) == 1


@pytest.mark.parametrize("name", ["cluster-secret", "http-token", "settings.json"])
@pytest.mark.parametrize("is_emptied", [False, True])
def test_nothing_is_regenerated_over_existing_data(tmp_path, name, is_emptied):
    start_once(Launch(data=tmp_path))
    (tmp_path / "managed" / name).unlink()
    if is_emptied:
        (tmp_path / "managed" / name).touch(0o600)
    before = contents(tmp_path)
    with pytest.raises((ConfigError, StoreRefused), match="/managed"):
        Launch(data=tmp_path).prepare()
    assert contents(tmp_path) == before


@pytest.mark.parametrize(
    ("options", "variables", "cause"),
    [
        (["--set", "log.levle=debug"], {}, "did you mean level"),
        (["--set", "level"], {}, "SECTION.FIELD=VALUE"),
        (["--set", "http.token=hunter2"], {}, "http.token_file"),
        (["--set", "cluster.seeds=127.0.0.1:1"], {}, "DYNAFS_CLUSTER_SECRET"),
        (["--set", "cluster.n=3"], {}, "3 replicas need 3 members"),
        (["--set", "storage.require_mount=true"], {}, "mount"),
        (["--listen", "127.0.0.1:9000"], {}, "without a port"),
        (["--name", "a b"], {}, "not a node name"),
        ([], {"AUDIT_ENABLED": "perhaps"}, "audit.enabled"),
        ([], {"BUCKETS": "good,b/ad"}, "DYNAFS_BUCKETS"),
        ([], {"ACCESS_KEY_ID": "app", "SECRET_ACCESS_KEY": "hunter2"}, "8 to 256"),
        ([], {"ACCESS_KEY_ID": "token", "SECRET_ACCESS_KEY": "x" * 20}, "reserved"),
        ([], {"ACCESS_KEY_ID": "app", "SECRET_ACCESS_KEY_FILE": "missing"}, "missing cannot be read"),
    ],
)
async def test_bad_input_is_named_and_creates_nothing(tmp_path, monkeypatch, options, variables, cause):
    for name, value in (port_variables() | {f"DYNAFS_{name}": value for name, value in variables.items()}).items():
        monkeypatch.setenv(name, value)
    code, _, err = await dynafs("serve", "--data", tmp_path / "data", *options)
    assert (code, cause in err, "hunter2" in err) == (2, True, False), err
    assert list(tmp_path.iterdir()) == []


async def test_config_check_writes_nothing_and_warns_of_a_misspelled_variable(tmp_path, monkeypatch):
    for name, value in (port_variables() | {"DYNAFS_LOG_LEVL": "debug", "DYNAFS_S3_PORT": "tcp://s3:80"}).items():
        monkeypatch.setenv(name, value)
    code, output = await command("config", "check", "--data", tmp_path / "data")
    assert (code, output.count("warning"), "DYNAFS_LOG_LEVEL" in output) == (0, 1, True), output
    assert list(tmp_path.iterdir()) == []


async def test_variables_of_the_image_do_not_affect_a_settings_file(tmp_path, monkeypatch):
    for name, value in {"DATA": str(tmp_path / "volume"), "LISTEN": "0.0.0.0", "CLUSTER_N": "1"}.items():
        monkeypatch.setenv(f"DYNAFS_{name}", value)
    code, output = await command("config", "check", settings_file(tmp_path, "n = 2"))
    (problem,) = output.splitlines()[1:]
    assert (code, "2 replicas need 2 members" in problem) == (2, True)


def test_plain_http_keeps_authentication_on(tmp_path):
    plain = ("http.allow_plain=true", "http.listen=0.0.0.0:8080")
    assert Launch(data=tmp_path, assignments=plain).settings().http.token
    with pytest.raises(ConfigError, match=r"set http\.token"):
        Launch(settings_file(tmp_path, "n = 1"), assignments=plain).settings()


@pytest.mark.parametrize(
    ("cluster", "quorums"),
    [
        ("n = 1", (1, 1)), ("n = 5", (3, 3)), ("n = 5\nr = 2", (2, 4)), ("n = 1\nw = 1", (1, 1)),
        # As in 0.1.0.
        ("", (2, 2)), ("n = 2", (2, 2)), ("w = 3", (2, 3)), ("n = 5\nw = 4", (2, 4)), ("n = 2\nr = 1", (1, 2)),
    ],
)  # fmt: skip
def test_quorums_follow_the_number_of_copies(tmp_path, cluster, quorums):
    found = load_settings(settings_file(tmp_path, cluster, count=5), {})
    assert (found.cluster.r, found.cluster.w) == quorums
    assert (found.node.gossip_port, found.s3.listen) == (0, ""), "several such nodes may share a host"


def test_minimal_settings_file(tmp_path):
    (tmp_path / "node.toml").write_text('node.data_dir = "data"\ncluster.n = 1\n')
    found = load_settings(tmp_path / "node.toml", {"DYNAFS_CLUSTER_SECRET": SECRET})
    assert (found.me.node, found.peer_listen, found.node.gossip_port) == ("n1", "127.0.0.1:7400", 7500)


def test_node_with_a_settings_file_becomes_managed_and_keeps_its_cluster(tmp_path):
    config, data = settings_file(tmp_path, "n = 1\nr = 1\nw = 1"), tmp_path / "data"
    start_once(Launch(config))
    with pytest.raises(ConfigError, match="add the --config"):
        Launch(data=data).prepare()
    with pytest.raises(ConfigError, match="but --data is"):
        Launch(config, tmp_path / "other").prepare()
    managed = Launch(config, data).prepare()
    assert managed.cluster == Launch(config).settings().cluster
    assert managed.http.token
    assert Launch(config, data).prepare() == managed


async def test_credentials_name_the_host_of_the_operators_certificate(tmp_path):
    s3 = ("s3.listen=", "s3.shared_listen=0.0.0.0:8480")
    tls = ("http.tls_certificate=chain.pem", "http.tls_key=key.pem")
    Launch(data=tmp_path, assignments=(*s3, *tls), advertise="192.0.2.1").prepare()
    _, out, _ = await dynafs("credentials", "--data", tmp_path)
    assert "DYNAFS_URL=https://192.0.2.1:8080" in out
    assert "AWS_ENDPOINT_URL=https://192.0.2.1:8480" in out
    assert "chain.pem" not in out, "a server's chain cannot replace the trusted authorities"


@pytest.mark.parametrize("name", ["DYNAFS_LISTEN", "DYNAFS_ADVERTISE"])
async def test_a_settings_file_ignores_variables_that_would_be_invalid_with_data(tmp_path, monkeypatch, name):
    monkeypatch.setenv(name, "0.0.0.0:8080")
    code, output = await command("config", "check", settings_file(tmp_path, "n = 1"))
    assert code == 0, output


@pytest.mark.parametrize("option", ["--data={}", "--data={}/new/data", "--set=storage.index_dir={}/index"])
def test_config_check_names_an_unwritable_directory(tmp_path, option):
    (closed := tmp_path / "closed").mkdir(0o500)
    unprivileged = ["setpriv", "--bounding-set=-all"] if os.geteuid() == 0 else []
    line = [sys.executable, "-m", "dynafs", "config", "check", option.format(closed)]
    variables = os.environ | port_variables() | {"DYNAFS_DATA": str(tmp_path / "data")}
    done = subprocess.run([*unprivileged, *line], env=variables, capture_output=True, text=True, check=False)
    assert (done.returncode, "cannot write" in done.stderr) == (2, True), done.stderr
