"""What `serve`, `minio server` and `dev` do on a disk that already has other files, or little room."""

import shutil

import aiohttp
import pytest

from dynafs.errors import StoreRefused
from dynafs.launch.dev_settings import PEER_PORT_OFFSET, S3_PORT_OFFSET, SITE_PORT_OFFSET, prepare, prepare_newcomer
from tests.support.commands import start_command
from tests.support.confinement import mounted
from tests.support.managed_node import port_variables, serving
from tests.support.ports import free_port
from tests.support.s3_logins import FIRST, s3_status
from tests.support.waiting import until

DEV = "dev --nodes=1 --tls --port={port} --data={data}"


def dev_port():
    return free_port(2, [SITE_PORT_OFFSET, S3_PORT_OFFSET, PEER_PORT_OFFSET + 1, PEER_PORT_OFFSET + 2])


def plant(path):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("mine")
    return path


@pytest.mark.parametrize(
    ("command", "file"),
    [
        *(("serve --data={data}", file) for file in ("ring", "moving", "checkpoints/draft/a", "index.snapshot/a")),
        ("serve --data={data} --set=http.tls_auto=true", "tls.pem"),
        ("serve --data={data}/a --set=storage.index_dir={data}/b", "b/ballast"),
        ("serve --data={data}/a --data={data}/b", "b/ring.new"),
        ("minio server {data}", "position"),
        *((DEV, file) for file in ("tls-key.pem", "n1.toml", "n1/checkpoints/20260301T120000Z-run1/a")),
    ],
)
async def test_it_refuses_an_entry_that_it_would_replace(box, tmp_path, command, file):
    data = tmp_path / "data"
    mine = plant(data / file)
    before = sorted(data.rglob("*"))
    words = [word.format(data=data, port=dev_port()) for word in command.split()]
    with box.log.open("w") as log:
        box.process = await start_command(*words, stdout=log, stderr=log, variables=box.variables)
    await until(lambda: box.process.returncode or box.events("node.started") or "cluster ready" in box.log.read_text())
    assert box.process.returncode == 2
    assert f"would replace {data / file.removesuffix('/a')};" in " ".join(box.log.read_text().split())
    assert (sorted(data.rglob("*")), mine.read_text()) == (before, "mine")


async def test_it_leaves_other_files_alone_and_knows_its_own_leftovers(box, tmp_path):
    data = tmp_path / "data"
    mine = [plant(data / file) for file in ("checkpoints/epoch-1/a", "tls.pem", "notes.txt")]
    # A first start that was interrupted while it wrote the identity.
    (data / "segments").mkdir()
    (data / "LOCK").touch()
    (data / "dynafs.new").write_text("{")
    await box.start([data], event="node.login")
    await box.stop()
    (data / "dynafs.json").unlink()
    for folder in ("index", "segments", "managed"):
        shutil.rmtree(data / folder)
    await box.start([data], event="node.started")
    assert {file.read_text() for file in mine} == {"mine"}


async def test_a_further_disk_keeps_the_key_of_another_ca(box, tmp_path):
    mine = plant(tmp_path / "b/ca-key.pem")
    await box.start([tmp_path / "a", tmp_path / "b"], event="node.started")
    await until(lambda: f"would replace {mine}" in box.log.read_text() or mine.read_text() != "mine")
    assert mine.read_text() == "mine"


def test_dev_replaces_only_its_own_files_at_later_starts(tmp_path):
    port = dev_port()
    prepare(1, port, tmp_path)
    plant(tmp_path / "n2.toml")
    with pytest.raises(StoreRefused, match=r"n2\.toml"):
        prepare_newcomer(tmp_path)
    authority = plant(tmp_path / "ca.pem")
    with pytest.raises(StoreRefused, match=r"ca\.pem"):
        prepare(1, port, tmp_path, has_tls=True)
    authority.unlink()
    prepare(1, port, tmp_path, has_tls=True)
    # Starts that were interrupted after the key, and after the certificate.
    for missing in (["tls.pem", "ca.pem"], ["ca.pem"]):
        for name in missing:
            (tmp_path / name).unlink()
        prepare(1, port, tmp_path, has_tls=True)
    assert authority.exists()


@pytest.fixture
def crowded(tmp_path):
    """Yield the variables and the path of `mounted` for a large disk that is 96 % full, all of it sparse."""
    script = "truncate -s 20G image && mkfs.ext4 -q -m0 -O ^has_journal -N 4096 image && mount -o loop image disk"
    with mounted(f"{script} && fallocate -l 19700M disk/others", tmp_path / "disk") as found:
        yield found


@pytest.mark.parametrize(("settings", "status"), [("", 200), ("storage.hard_mark = 0.93", 507)])
async def test_minio_server_uses_a_crowded_disk_unless_a_watermark_is_set(crowded, tmp_path, settings, status):
    variables, disk = crowded
    variables |= {name: value for name, value in port_variables().items() if name.endswith("_LISTEN")}
    variables |= {"MINIO_ROOT_USER": FIRST[0], "MINIO_ROOT_PASSWORD": FIRST[1], "MINIO_DEFAULT_BUCKETS": "photos"}
    (disk / "settings.toml").write_text(settings)
    port = variables["DYNAFS_S3_LISTEN"].partition(":")[2]
    async with serving(tmp_path / "log", "minio", "server", tmp_path / "disk", **variables):
        assert await s3_status(port, FIRST, "PUT", "/photos/a", data=b"water") == status
    assert (tmp_path / "log").read_text().count("HARD_MARK=0.99") == (not settings)


async def test_dev_uses_a_crowded_disk_and_says_so(crowded, tmp_path):
    port = dev_port()
    words = ["dev", "--nodes=1", f"--port={port}", f"--data={tmp_path}/disk/dev"]
    async with (
        serving(tmp_path / "log", *words, event="cluster ready", **crowded[0]),
        aiohttp.request("PUT", f"http://127.0.0.1:{port}/v1/files/demo/a", data=b"water") as response,
    ):
        assert response.status == 201
    assert (tmp_path / "log").read_text().count("watermarks") == 1
