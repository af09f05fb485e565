"""Requests without a key, and retries on a full disk, do not push out the history."""

import base64
import hashlib
import json

import pytest

from dynafs.http.access import audit
from tests.support.controlled_clocks import stop_clock
from tests.support.native.access import RIGHT, TOKEN
from tests.support.ports import free_port

NAME = "x" * 1000
BEARER = {"Authorization": "Bearer nothing"}
DELETE = f"<Delete>{''.join(f'<Object><Key>{one}{NAME}</Key></Object>' for one in range(5))}</Delete>".encode()
DIGEST = {"Content-MD5": base64.b64encode(hashlib.md5(DELETE, usedforsecurity=False).digest()).decode()}


@pytest.fixture
def cluster(make_cluster, monkeypatch):
    monkeypatch.setattr(audit, "REFUSAL_LINES_MAX", 5)
    stop_clock(monkeypatch, audit)
    return make_cluster(count=1, n=1, r=1, w=1, http={"token": TOKEN}, audit={"reads": True})


async def lines_of(cluster):
    await cluster.stop()
    return [line for path in cluster.path.glob("n1/audit.log*") for line in path.read_text().splitlines()]


@pytest.mark.parametrize(("method", "url", "headers", "body"), [
    ("PUT", f"{{s3}}/docs/{4 * NAME}", BEARER, None),
    ("PUT", "{s3}/minio/admin/v3/add-user", {}, None),
    ("GET", f"{{s3}}/docs/{NAME}", BEARER, None),
    ("POST", "{s3}/docs?delete", DIGEST, DELETE),
    ("PUT", f"{{native}}/{4 * NAME}", {}, None),
    ("DELETE", "{native}/v1/session", {}, None),
], ids=["bearer", "admin", "read", "bulk-delete", "no-route", "logout"])  # fmt: skip
async def test_requests_without_a_key_get_few_and_short_lines(cluster, session, method, url, headers, body):
    address = f"127.0.0.1:{free_port()}"
    await cluster.launch("n1", s3={"listen": address})
    url = url.format(s3=f"http://{address}", native=cluster.url())
    (await session.put(cluster.file_url("docs/before"), headers=RIGHT)).release()
    for _ in range(20):
        (await session.request(method, url, headers=headers, data=body)).release()
    (await session.put(cluster.file_url("docs/after"), headers=RIGHT)).release()
    lines = await lines_of(cluster)
    assert len(lines) == 2 + 6
    assert max(map(len, lines)) < 1500


async def test_uploads_to_a_full_disk_are_paced_but_not_other_failures_of_a_key(cluster, session):
    await cluster.launch("n1")
    (await session.put(cluster.file_url("docs/a"), headers=RIGHT)).release()
    await cluster.stop()
    await cluster.launch("n1", storage={"soft_mark": 1e-9, "hard_mark": 2e-9})
    for _ in range(20):
        (await session.put(cluster.file_url("docs/b"), data=b"b", headers=RIGHT)).release()
        (await session.delete(cluster.file_url("missing/b"), headers=RIGHT)).release()
    statuses = [json.loads(line)["status"] for line in await lines_of(cluster)]
    assert (statuses.count(507), statuses.count(404)) == (6, 20)
