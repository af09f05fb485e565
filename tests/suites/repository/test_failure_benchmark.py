"""`tools/dev bench failures` hides no failed or slow request, and reports on a saved run."""

import subprocess
import sys
import time

import msgspec
import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from tools.bench.failures.chart import slowest_by_second
from tools.bench.failures.client import Client, new_session
from tools.bench.failures.results import Request, Results, Turn
from tools.bench.peers.results import CaseFailed
from tools.bench.s3_requests import Signer
from tools.checkout import ROOT

REQUESTS = [
    Request("get", "GET /quick", -0.2, 5),
    Request("get", "GET /slow", 0.1, 900),
    Request("put", "PUT /refused", 0.7, 20, "503 no quorum"),
]


@pytest.mark.parametrize(
    ("target", "error"), [("refused", "503"), ("late", "200 <Error>"), ("wrong", "wrong contents"), ("cut", "Error")]
)
async def test_failed_request_is_sent_once_and_timed_from_when_it_was_due(target, error):
    received = []

    async def handle(request):
        received.append(request.path)
        if request.path == "/cut":
            request.transport.close()
        body = {"/late": b"<Error>right</Error>", "/wrong": b"other"}.get(request.path, b"right")
        return web.Response(status=503 if request.path == "/refused" else 200, body=body)

    async with RawTestServer(handle) as server, new_session(None) as session:
        client = Client(session, f"http://127.0.0.1:{server.port}", Signer("key", "secret"), [])
        await client.send("GET", "good", expected=b"right")
        client.due_s = time.monotonic() - 5
        with pytest.raises(CaseFailed):
            await client.send("GET", target, expected=b"right")
    assert received == ["/good", f"/{target}"]
    assert error in client.requests[1].error
    assert client.requests[1].time_ms >= 5000


def test_chart_has_the_slowest_request_of_each_second():
    assert slowest_by_second(REQUESTS) == [(-0.5, 5), (0.5, 900)]


def test_saved_run_gives_table_details_and_chart(tmp_path):
    turns = [Turn("dynafs", "freeze", 1, REQUESTS), Turn("minio", "freeze", 1, REQUESTS[:1])]
    turns.append(Turn("garage", "freeze", 1, REQUESTS[:1]))
    (tmp_path / "run.json").write_bytes(msgspec.json.encode(Results({}, 4, 1, turns)))
    options = ["--load", tmp_path / "run.json", "--details", "--chart", tmp_path / "chart.svg"]
    command = [sys.executable, "-m", "tools.bench.failures", *options]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (1, "failed: 1 of the requests to dynafs: put\n")
    assert "| `freeze` | 900 / 1 / 1 of 3 | 5 / 0 / 0 of 1 |" in done.stdout
    assert "PUT /refused 503 no quorum" in done.stdout
    assert "GET /slow" in done.stdout
    assert "GET /quick" not in done.stdout
    image = (tmp_path / "chart.svg").read_text(encoding="utf-8")
    assert all(f">{name}<" in image for name in ("dynafs", "MinIO", "failed request"))
    assert "garage" not in image.lower()
