"""The scripts of the Dockerfile's target minio. `tools/dev stress containers` runs them in the image."""

import os
import shutil
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import msgspec
import pytest

from dynafs.config.endpoint import ENDPOINT_FILE, MANAGED_FOLDER, Endpoint
from dynafs.http.s3.probes import READINESS
from dynafs.local.storage.directory import LOCK_FILE
from tests.support.minio_image import Image
from tests.support.ports import free_port

needs_curl = pytest.mark.skipif(not shutil.which("curl"), reason="needs curl")


class Probe(BaseHTTPRequestHandler):
    """Answers with the server's `statuses` in turn, and then keeps to the last."""

    def do_GET(self):
        self.server.paths.append(self.path)
        self.send_response(self.server.statuses[: len(self.server.paths)][-1])
        self.end_headers()

    def log_message(self, *_):
        pass


@pytest.fixture
def image(tmp_path):
    return Image(tmp_path)


@pytest.fixture
def node():
    with HTTPServer(("127.0.0.1", 0), Probe) as server:
        server.statuses, server.paths = [200], []
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        yield server
        server.shutdown()


def record(data, port):
    """Write where a node listens. Its other addresses lead nowhere."""
    nowhere = f"http://127.0.0.1:{free_port()}"
    endpoint = Endpoint(nowhere, f"http://127.0.0.1:{port}", public_url=nowhere, public_s3_url=nowhere)
    (data / MANAGED_FOLDER).mkdir(parents=True)
    (data / MANAGED_FOLDER / ENDPOINT_FILE).write_bytes(msgspec.json.encode(endpoint))


@pytest.mark.parametrize("start", ["minio", "docker-entrypoint.sh", "docker-entrypoint.sh minio"])
@pytest.mark.parametrize("arguments", [["server", "/my data", "/data{1...4}", "minio"], ["--version"], []])
def test_every_start_becomes_the_command(image, start, arguments):
    """No shell stays between Docker and the node, where it would keep signals from it."""
    done = image.run(*start.split(), *arguments)
    assert (done.returncode, done.stdout.splitlines()) == (7, [str(os.getpid()), "minio", *arguments])


@needs_curl
@pytest.mark.parametrize("words", ["ready local", "ready local --insecure", "-q ready --insecure local"])
def test_health_check_waits_until_the_node_is_ready(image, node, words):
    image.replace("python", "exit 9")
    node.statuses = [503, 503, 200]
    record(image.data, node.server_port)
    assert image.run("mc", *words.split()).returncode == 0
    assert len(node.paths) == 3
    assert set(node.paths) <= READINESS


@needs_curl
def test_health_check_finds_a_node_in_another_directory(image, node, tmp_path):
    other = tmp_path / "my export"
    record(other, node.server_port)
    image.replace("find", f"printf '%s\\n' '{other}/index/LOCK' '{other / LOCK_FILE}'")
    assert image.run("mc", "ready", "local").returncode == 0
    assert len(node.paths) == 1


@needs_curl
@pytest.mark.parametrize("state", ["not ready", "stopped", "never started"])
def test_health_check_fails_and_says_why(image, node, state):
    node.statuses = [503]
    if state != "never started":
        record(image.data, node.server_port if state == "not ready" else free_port())
    done = image.run("mc", "ready", "local")
    assert (done.returncode, done.stdout) == (1, "")
    assert {"not ready": "503", "stopped": "curl: (7)", "never started": "no node"}[state] in done.stderr


@needs_curl
def test_health_check_finds_a_store_beside_minios_data_without_python(image, node):
    image.replace("python", "exit 9")
    image.variables["MC_HOST_local"] = f"http://127.0.0.1:{free_port()}"
    record(image.data / ".dynafs", node.server_port)
    assert image.run("mc", "ready", "local").returncode == 0
    assert len(node.paths) == 1


@pytest.mark.parametrize("source", ["variable", "home", "no home"])
def test_ready_local_follows_the_alias_in_a_container_without_a_node(image, node, source):
    url = f"http://127.0.0.1:{node.server_port}"
    image.variables |= {"variable": {"MC_HOST_local": url}, "home": {}, "no home": {"HOME": "/nonexistent"}}[source]
    if source != "variable":
        image.add_client()
        assert image.run("mc", "alias", "set", "local", url, "user", "hunter22", "--api", "S3v4").returncode == 0
    assert image.run("mc", "ready", "local").returncode == 0
    assert node.paths == ["/minio/health/cluster"]


def test_local_is_the_node_in_this_container(image, node):
    image.add_client()
    node.statuses = [404]
    record(image.data, node.server_port)
    assert image.run("mc", "ls", "local/photos").returncode == 1
    assert node.paths[-1].startswith("/photos")
