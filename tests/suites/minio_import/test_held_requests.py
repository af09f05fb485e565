"""What the real `mc`, and other clients, get while an import runs."""

import json
import os
import select
import socket
import subprocess
from contextlib import ExitStack
from urllib.parse import urlsplit

import pytest
from botocore.exceptions import ClientError

from tests.support.paused_import import paused_import
from tools.bench.programs import installed_program
from tools.stress.migration.servers import DYNAFS, ROOT

MC = "MinIO (linux; amd64) minio-go/v7.0.90 mc/RELEASE.2025-08-13T08-35-41Z"
ROOT_KEY = "{MINIO_ROOT_USER}:{MINIO_ROOT_PASSWORD}".format(**ROOT)


@pytest.fixture
def send():
    """Return a function that sends a request on a connection of its own, and returns the socket."""
    with ExitStack() as stack:

        def send_(server, line="GET /", agent=MC, **headers):
            connection = stack.enter_context(socket.create_connection(("127.0.0.1", urlsplit(server.url).port), 60))
            fields = {"Host": urlsplit(server.url).netloc, "User-Agent": agent, **headers}
            head = "".join(f"{name.replace('_', '-')}: {value}\r\n" for name, value in fields.items())
            connection.sendall(f"{line} HTTP/1.1\r\n{head}\r\n".encode())
            return connection

        yield send_


def status_of(connection):
    return int(connection.recv(4096).split()[1])


def outlast_the_short_wait(server):
    """Afterwards, each earlier request has been refused, or is held."""
    for _ in range(2):
        with pytest.raises(ClientError, match="ImportUnderWay"):
            server.s3.list_buckets()


def unanswered(connections):
    answered = select.select(connections, [], [], 0)[0]
    assert {status_of(one) for one in answered} <= {503}
    return [one for one in connections if one not in answered]


@pytest.mark.parametrize("nodes", ["1", "3"])
def test_scripts_of_the_real_mc_succeed_after_the_import(tmp_path, nodes):
    program = installed_program("mc") or pytest.skip("mc is not installed; see testing.md")
    (tmp_path / "large").write_bytes(large := os.urandom(3 << 20))
    with paused_import(tmp_path, DYNAFS_NODES_PER_DISK=nodes) as (server, resume):

        def start(name, script):
            keys = {"root": ROOT_KEY, "writer": "writer:writer-secret", "wrong": "writer:not-the-secret"}
            hosts = {f"MC_HOST_{alias}": server.url.replace("//", f"//{key}@") for alias, key in keys.items()}
            variables = {"HOME": str(tmp_path / name), "PATH": f"{os.path.dirname(program)}:{os.environ['PATH']}"}
            return subprocess.Popen(["sh", "-ec", script], cwd=tmp_path, env=variables | hosts)

        assert start("ready", "mc ready root").wait(60) == 0
        scripts = [
            start("alias", f"mc alias set new {server.url} {ROOT_KEY.replace(':', ' ')}; mc mb new/first"),
            start("bucket", "mc mb root/second"),
            start("admin", "mc admin user add root bob bob-secret; mc admin policy attach root readonly --user bob"),
            start("upload", "mc cp -q large writer/docs/"),
            start("stranger", "mc mb wrong/third"),
        ]
        for _ in range(2):  # `mc alias set` gives up after its second request
            outlast_the_short_wait(server)
        assert [one.poll() for one in scripts] == [None] * 5
        resume()
        assert [one.wait(60) for one in scripts] == [0, 0, 0, 0, 1]
        assert [one["Name"] for one in server.s3.list_buckets()["Buckets"]] == ["docs", "first", "second"]
        assert server.s3.get_object(Bucket="docs", Key="large")["Body"].read() == large


def test_write_of_a_client_that_has_left_is_not_applied(tmp_path, send):
    with paused_import(tmp_path) as (server, resume):

        def put(key, size_bytes=0):
            link = urlsplit(server.s3.generate_presigned_url("put_object", {"Bucket": "docs", "Key": key}))
            return send(server, f"PUT {link.path}?{link.query}", Content_Length=size_bytes)

        waiting, closed, half_closed, unsent = put("waiting"), put("closed"), put("half-closed"), put("unsent", 1)
        outlast_the_short_wait(server)
        assert unanswered([waiting, closed, half_closed, unsent]) == [waiting, closed, half_closed]
        closed.close()
        half_closed.shutdown(socket.SHUT_WR)
        assert status_of(half_closed) == 503
        late = put("late")
        late.shutdown(socket.SHUT_WR)
        assert status_of(send(server, "GET /minio/health/live")) == 200
        resume()
        assert (status_of(waiting), status_of(late)) == (200, 503)
        assert [one["Key"] for one in server.s3.list_objects_v2(Bucket="docs")["Contents"]] == ["kept", "waiting"]


def test_places_are_few_and_an_address_gets_a_quarter(tmp_path, send):
    limits = {"DYNAFS_HTTP_CONNECTIONS_MAX": "40", "DYNAFS_HTTP_TRUSTED_PROXIES": "127.0.0.1"}
    with paused_import(tmp_path, **limits) as (server, _):
        stranger = [send(server, X_Forwarded_For="192.0.2.1") for _ in range(5)]
        script = send(server, X_Forwarded_For="192.0.2.2")
        library = send(server, agent="MinIO (linux; amd64) minio-go/v7.0.90 backup/1.0")
        outlast_the_short_wait(server)
        held = unanswered(stranger)
        assert (len(held), unanswered([script, library])) == (2, [script])
        for one in held:
            one.close()
        # This stays below the limit of connections, above which the node would drop some of the crowd.
        crowd = [send(server) for _ in range(30)]
        while len(crowd) > 9:
            assert select.select(crowd, [], [], 60)[0]
            crowd = unanswered(crowd)
        assert status_of(send(server, "GET /minio/health/live")) == 200
        outlast_the_short_wait(server)
        assert len(unanswered(crowd)) == 9


@pytest.mark.parametrize("is_failing", [False, True])
def test_stop_or_failed_import_refuses_held_requests(tmp_path, send, is_failing):
    """A request that outlasted the node's time to stop would be cut off without a response."""
    with paused_import(tmp_path, is_failing=is_failing, DYNAFS_NODES_PER_DISK="3") as (server, resume):
        held = [send(server) for _ in range(9)]
        outlast_the_short_wait(server)
        assert unanswered(held) == held
        (resume if is_failing else server.process.terminate)()
        assert {status_of(one) for one in held} == {503}


def test_status_is_calm_and_scripts_see_no_change(tmp_path):
    def status(*words):
        words = [*DYNAFS, "--data", str(tmp_path / "drive"), "status", *words]
        done = subprocess.run(words, capture_output=True, text=True, check=False)
        return done.returncode, done.stdout

    with paused_import(tmp_path) as (server, resume):
        code, text = status()
        assert (code, text.splitlines()[0]) == (2, "importing: The import from MinIO is under way.")
        code, text = status("--json")
        assert (code, json.loads(text)["verdict"]) == (2, "unavailable")
        assert "MinIO's volume" in json.loads(text)["import_progress"]
        resume()
        server.wait_until_serving()
        assert json.loads(status("--json")[1])["import_progress"] == ""
