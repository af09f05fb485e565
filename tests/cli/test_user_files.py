"""Files and paths as users bring them: byte order marks, UTF-16, and a `~` that no shell has expanded."""

import json
from pathlib import Path

import pytest
from msgspec.structs import replace

from dynafs.client import DynafsClient
from dynafs.config import load_settings
from dynafs.config.problems import Problems
from dynafs.config.secret_files import read_secret
from dynafs.errors import ConfigError
from dynafs.http.connections.certificate import ServerCertificate
from dynafs.launch.dev_certificate import prepare_certificate
from dynafs.launch.runtime import named
from dynafs.local.storage.directory import DataDirectory
from tests.support.cli.folders import files_in, make_folder
from tests.support.cli.in_process import dynafs

SECRET = "0123456789abcdef"
SETTINGS = """
[node]
name = "n1"
data_dir = "~/data"
[cluster]
id = "test"
n = 1
r = 1
w = 1
secret_file = "~/secret"
secret_previous_file = "~/previous"
members = [{node = "n1", address = "127.0.0.1:1"}]
[http]
token_file = "~/token"
tls_certificate = "~/certificate"
tls_key = "~/key"
[audit]
path = "~/audit.log"
"""


@pytest.fixture(autouse=True)
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return a home directory with a node's files as Windows saves them. The working directory is empty."""
    pem = prepare_certificate(tmp_path)
    texts = {"node.toml": SETTINGS, "secret": f"{SECRET}\n", "previous": SECRET[::-1], "token": "token\n"}
    texts |= {name: getattr(pem, name).read_text() for name in ("certificate", "key", "authority")}
    home = make_folder(tmp_path / "home", {k: v.replace("\n", "\r\n").encode("utf-8-sig") for k, v in texts.items()})
    for file in home.iterdir():
        file.chmod(0o600)
    (tmp_path / "cwd").mkdir()
    monkeypatch.chdir(tmp_path / "cwd")
    for name, value in (("HOME", str(home)), ("XDG_CACHE_HOME", "~/cache"), ("XDG_STATE_HOME", "~/state")):
        monkeypatch.setenv(name, value)
    return home


def save_as(file: Path, encoding: str) -> None:
    file.write_text(file.read_text("utf-8-sig"), encoding)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-be", "utf-32"])
def test_settings_and_the_files_they_name(home: Path, encoding: str) -> None:
    for name in ("node.toml", "secret", "previous", "token"):
        save_as(home / name, encoding)
    found = load_settings(Path("~/node.toml"), {})
    assert (found.cluster.secret, found.cluster.secret_previous, found.http.token) == (SECRET, SECRET[::-1], "token")
    assert (found.node.data_dir, found.audit.path) == (f"{home}/data", f"{home}/audit.log")
    assert ServerCertificate.of(found.http) is not None


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-be", "utf-32"])
@pytest.mark.parametrize("name", ["certificate", "key"])
def test_node_names_the_pem_file_with_a_wrong_encoding(home: Path, name: str, encoding: str) -> None:
    save_as(home / name, encoding)
    with pytest.raises(ConfigError, match=f"{home / name}.*UTF-16.*save it as UTF-8"):
        ServerCertificate.of(load_settings(home / "node.toml", {}).http)


@pytest.mark.parametrize(("data", "secret"), [
    (b"a", "a"), (b"ab", "ab"), (b"a\n", "a"), (b" a b \r\n\r\n", " a b "), (b"a\r\nb\n", "a\r\nb"),
    (b"gr\xc3\xbcn", "grün"), (b"\xef\xbb\xbfgr\xc3\xbcn\r\n", "grün"), (b"\xef\xbb\xbf\xef\xbb\xbfa", "\ufeffa"),
    (b"\xff\xfea\0\xfc\0\r\0\n\0", "aü"), (b"\xfe\xff\0a\0\xfc", "aü"), (b"ab\0c", "ab\0c"),
])  # fmt: skip
def test_secret_is_exactly_the_text_before_the_last_newlines(home: Path, data: bytes, secret: str) -> None:
    """With any other value, a cluster and its sealed keys would no longer open."""
    (home / "secret").write_bytes(data)
    assert read_secret("secret", home / "secret", Problems()) == secret


@pytest.mark.parametrize("name", ["node.toml", "secret", "token"])
@pytest.mark.parametrize(("data", "cause"), [
    (b"gr\xfcn", "not UTF-8: byte 2 is 0xfc; save it as UTF-8"),
    (b"\xef\xbb\xbf\x80", "not UTF-8: byte 3 is 0x80"),
    (b"\xff\xfea\0b", "not UTF-16-LE: byte 4 is 0x62"),
    (bytes(64), "it begins with zero bytes"),
], ids=["latin-1", "cp1252", "cut-short", "zeros"])  # fmt: skip
def test_node_names_the_file_that_is_no_text(home: Path, name: str, data: bytes, cause: str) -> None:
    (home / name).write_bytes(data)
    with pytest.raises(ConfigError, match=f"{home / name}:? cannot be read: {cause}"):
        load_settings(home / "node.toml", {})


def test_data_in_a_folder_named_tilde_stays_in_use(home: Path) -> None:
    """Releases took `~/data` literally."""
    Path("~/data").mkdir(parents=True)
    assert load_settings(home / "node.toml", {}).node.data_dir == f"{home}/data"
    DataDirectory(Path("~/data"), "test", "veteran", "0000").close()
    (home / "data").mkdir()
    found = load_settings(home / "node.toml", {})
    assert Path(found.node.data_dir).resolve() == Path.cwd() / "~/data"
    assert named(replace(found, node=replace(found.node, name=""))).node.name == "veteran"


def test_rotated_audit_log_stays_in_its_folder_named_tilde(home: Path) -> None:
    (home / "node.toml").write_text(SETTINGS.replace("~/audit.log", "~/data/audit.log"))
    make_folder(Path("~/data"), {"audit.log.1": b""})
    assert load_settings(home / "node.toml", {}).audit.path == "~/data/audit.log"


async def test_tilde_after_a_dot_is_not_the_home_directory(cluster) -> None:
    code, _, err = await dynafs("put", "./~/secret", "demo/x", url=cluster.url())
    assert (code, "no such file" in err.lower()) == (2, True), err


def test_home_of_an_unknown_user_is_refused(home: Path) -> None:
    (home / "node.toml").write_text(SETTINGS.replace("~/data", "~no-such-user/data"))
    with pytest.raises(ConfigError, match=r"node\.data_dir: .*no home directory"):
        load_settings(home / "node.toml", {})


async def test_token_and_ca_of_the_command(make_cluster, home: Path) -> None:
    http = {"token": "token", "tls_certificate": f"{home}/certificate", "tls_key": f"{home}/key"}
    node = make_cluster(count=1, n=1, r=1, w=1, http=http)
    await node.launch("n1")
    command = ("ls", "--token=@~/token", "--ca=~/authority", f"--url=https://localhost:{node.http_ports['n1']}")
    code, _, err = await dynafs(*command)
    assert code == 0, err
    save_as(home / "token", "utf-16")
    code, _, err = await dynafs(*command)
    assert code == 0, err
    save_as(home / "authority", "utf-16")
    code, _, err = await dynafs(*command)
    assert (code, "authority has no PEM certificate" in err, "UTF-16" in err) == (2, True, True), err


async def test_local_paths_of_transfers(cluster, home: Path) -> None:
    url = cluster.url()
    make_folder(home, {"in/a": b"a"})
    for command in (
        "put ~/in/a demo/put",
        "put -r ~/in demo/",
        "sync ~/in demo/sync",
        "get demo/put ~/",
        "get -r demo/in ~/got",
        "sync demo/sync ~/synced",
    ):
        code, _, err = await dynafs(*command.split(), url=url)
        assert code == 0, err
    assert {(home / name).read_bytes() for name in ("put", "got/a", "synced/a")} == {b"a"}
    assert list(Path().iterdir()) == []
    async with DynafsClient(url) as client:
        for store in (client.put, client.upload):
            assert (await store("demo", "client", Path("~/in/a"))).size_bytes == 1
        await client.put("odd", "~/secret", b"remote")
        assert (await dynafs("get", "-r", "odd/~", url=url))[0] == 0
        assert files_in(Path()) == {"~/secret": b"remote"}
        assert (await dynafs("sync", ".", "again", url=url))[0] == 0
        assert await client.get("again", "~/secret") == b"remote"


@pytest.mark.parametrize(
    "command",
    ["serve --config=~/x", "dev --add --data=~/x", "attach n1 --data=~/x", "attach ~/x", "storage export ~/x --to=~/y"],
)
async def test_paths_of_operators(home: Path, command: str) -> None:
    code, _, err = await dynafs(*command.split())
    assert (code, f"{home}/x" in err, list(Path().iterdir())) == (2, True, []), err


async def test_json_file_as_a_request_body(cluster, session) -> None:
    url, text = f"{cluster.url()}/v1/buckets/demo", json.dumps({"w": 3})
    headers = {"Content-Type": "application/json"}
    async with session.put(url, data='{"ü": 3}'.encode("latin-1"), headers=headers) as response:
        assert (response.status, "not UTF-8: byte 2" in await response.text()) == (400, True)
    for encoding in ("utf-8-sig", "utf-16"):
        async with session.put(f"{url}-{encoding}", data=text.encode(encoding), headers=headers) as response:
            assert (response.status, (await response.json())["policy"]["w"]) == (201, 3)
