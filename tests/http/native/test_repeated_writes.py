"""Writes with an Idempotency-Key: repeated through any node, they take effect once and get the same result."""

import asyncio
from pathlib import Path

import pytest
from aiohttp import ClientSession

from dynafs.client import DynafsClient
from dynafs.cluster.coordinator.commit import Committer
from dynafs.cluster.jobs.job import Job
from dynafs.config.time_limits import LONG_AGO_S
from dynafs.errors import WriteQuorumLost
from dynafs.objects.contents.outcomes import KEPT_S
from tests.support.cli.in_process import dynafs
from tests.support.clocks import let_time_pass
from tests.support.waiting import until

NAME = "8e03978e-40d5-43e8-bc93-6894a57f9324"
KEY = {"Idempotency-Key": f'"{NAME}"'}
CREATE = {"If-None-Match": "*"}


async def send(session: ClientSession, method: str, url: str, **options: object) -> tuple[int, dict[str, object]]:
    """Return the status, and the JSON body or the error in it."""
    async with session.request(method, url, **options) as response:
        found = await response.json() if response.content_type == "application/json" else {}
        return response.status, found.get("error", found)


async def outcome(session: ClientSession, url: str, key: str = NAME) -> dict[str, object]:
    """Return what became of the write with a key."""
    status, found = await send(session, "GET", f"{url}/v1/outcomes/{key}")
    assert status == 200
    return found


async def run(job: Job) -> None:
    """Run a job once."""
    before = job.status.runs
    job.run_now()
    await until(lambda: job.status.runs > before and not job.is_requested)


async def test_repeated_upload_gets_the_first_result(cluster, session: ClientSession) -> None:
    """Also after another client has replaced the file; a create is not refused because of its own first attempt."""
    data, headers = bytes(200_000), {**KEY, **CREATE}
    assert await outcome(session, cluster.url()) == {"state": "not_done", "file": None}
    first = await send(session, "PUT", cluster.file_url("demo/f"), data=data, headers=headers)
    assert first[0] == 201
    assert (await send(session, "PUT", cluster.file_url("demo/f"), data=b"other"))[0] == 201
    for node in cluster.names:
        assert await send(session, "PUT", cluster.file_url("demo/f", node), data=data, headers=headers) == first
        assert await outcome(session, cluster.url(node)) == {"state": "done", "file": first[1]}
    async with session.get(cluster.file_url("demo/f")) as response:
        assert await response.read() == b"other"


async def test_key_belongs_to_one_request(cluster, session: ClientSession) -> None:
    """Another body, another file and another method are refused, and change nothing."""
    url = cluster.file_url("demo/f")
    assert (await send(session, "PUT", url, data=b"1", headers=KEY))[0] == 201
    for method, other, data in (("PUT", url, b"2"), ("PUT", cluster.file_url("demo/g"), b"1"), ("DELETE", url, None)):
        status, error = await send(session, method, other, data=data, headers=KEY)
        assert (status, error["code"]) == (422, "key_reused")
    async with session.get(url) as response:
        assert await response.read() == b"1"
    for value in ("", "a b", '"a', "x" * 256):
        status, error = await send(session, "PUT", url, data=b"1", headers={"Idempotency-Key": value})
        assert (status, error["field"]) == (400, "Idempotency-Key")


async def test_same_request_twice_at_once_writes_once(cluster, session: ClientSession) -> None:
    """The others get the result, or learn that the first one is under way."""
    urls = [cluster.file_url("demo/f", node) for node in cluster.names]
    found = await asyncio.gather(*(send(session, "PUT", url, data=b"1", headers=KEY) for url in urls * 3))
    assert {status for status, _ in found} <= {201, 409, 503}
    while (last := await send(session, "PUT", urls[0], data=b"1", headers=KEY))[0] != 201:
        await asyncio.sleep(0.1)
    assert {body["version"] for status, body in found if status == 201} <= {last[1]["version"]}


async def test_deletes_moves_and_forms_are_repeated_too(cluster, session: ClientSession) -> None:
    """What others have stored since under the same name stays."""
    url, copies = cluster.file_url("demo/f"), f"{cluster.url('n2')}/v1/copies"
    move = {"from_bucket": "demo", "from_path": "f", "to_bucket": "demo", "to_path": "g", "is_move": True}
    results = []
    for _ in range(2):
        assert (await send(session, "PUT", url, data=b"1"))[0] == 201
        results.append(await send(session, "POST", copies, json=move, headers=KEY))
    assert results[0] == results[1]
    assert results[0][0] == 201
    assert (await send(session, "DELETE", url, headers={"Idempotency-Key": "d"}))[0] == 204
    assert (await send(session, "PUT", url, data=b"1"))[0] == 201
    assert (await send(session, "DELETE", url, headers={"Idempotency-Key": "d"}))[0] == 204
    async with session.get(url) as response:
        assert await response.read() == b"1"
    form = b"--b\r\n%s1\r\n--b\r\n%s2\r\n--b--\r\n" % tuple(
        b'Content-Disposition: form-data; name="f"; filename="%s"\r\n\r\n' % name for name in (b"x", b"y")
    )
    headers = {"Idempotency-Key": "form", "Content-Type": "multipart/form-data; boundary=b"}
    stored = [await send(session, "POST", f"{cluster.url()}/v1/files/demo", data=form, headers=headers) for _ in "12"]
    assert stored[0] == stored[1]
    assert [file["path"] for file in stored[0][1]["files"]] == ["x", "y"]


async def test_completion_of_an_upload_takes_a_condition_and_a_key(cluster, session: ClientSession) -> None:
    """A refused completion can be repeated under another condition, since the parts stay."""
    new = {"bucket": "demo", "path": "f"}
    upload = (await send(session, "POST", f"{cluster.url()}/v1/uploads", json=new))[1]["id"]
    address = f"{cluster.url('n2')}/v1/uploads/{upload}"
    assert (await send(session, "PUT", f"{address}/parts/1", data=b"1"))[0] == 201
    assert (await send(session, "PUT", cluster.file_url("demo/f"), data=b"0"))[0] == 201
    assert (await send(session, "POST", f"{address}/complete", headers={**KEY, **CREATE}))[0] == 412
    assert (await outcome(session, cluster.url()))["state"] == "not_done"
    assert (await send(session, "DELETE", cluster.file_url("demo/f")))[0] == 204
    first = await send(session, "POST", f"{address}/complete", headers={**KEY, **CREATE})
    assert first[0] == 201
    assert await send(session, "POST", f"{address}/complete", headers={**KEY, **CREATE}) == first
    assert await outcome(session, cluster.url()) == {"state": "done", "file": first[1]}


class Interrupted:
    """Makes the next commit of a file end without a reply: before it, or after it."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, *, is_written: bool) -> None:
        commit, is_due = Committer.commit, [True]

        async def interrupted(committer: Committer, key: bytes, *rest: object, **named: object) -> object:
            if not (key.startswith(b"demo") and is_due):
                return await commit(committer, key, *rest, **named)
            is_due.clear()
            if is_written:
                await commit(committer, key, *rest, **named)
            raise WriteQuorumLost(2, [], {}, "unknown")

        monkeypatch.setattr(Committer, "commit", interrupted)


def let_pass(cluster, monkeypatch: pytest.MonkeyPatch, passed_s: float) -> None:
    """Move the clocks of all nodes on."""
    let_time_pass(monkeypatch, cluster, int(passed_s * 1000))


async def test_write_without_a_result_is_found_in_the_file(cluster, session, monkeypatch) -> None:
    """A node that stopped after the write has not recorded its result."""
    url = cluster.file_url("demo/f", "n2")
    Interrupted(monkeypatch, is_written=True)
    assert (await send(session, "PUT", cluster.file_url("demo/f"), data=b"1", headers=KEY))[0] == 503
    assert (await outcome(session, cluster.url("n3")))["state"] == "done"
    status, stored = await send(session, "PUT", url, data=b"1", headers=KEY)
    async with session.get(url) as response:
        assert (status, stored["version"]) == (201, response.headers["X-Dynafs-Version"])
    assert (await send(session, "PUT", url, data=b"2"))[0] == 201
    assert await send(session, "PUT", url, data=b"1", headers=KEY) == (201, stored)


async def test_write_that_left_no_trace_is_carried_out_if_it_is_safe(cluster, session, monkeypatch) -> None:
    """Only when it can no longer be under way, and no other version may have hidden it."""
    for path, key in (("demo/f", "f"), ("demo/g", "g")):
        assert (await send(session, "PUT", cluster.file_url(path), data=b"0"))[0] == 201
        Interrupted(monkeypatch, is_written=False)
        headers = {"Idempotency-Key": key}
        assert (await send(session, "PUT", cluster.file_url(path), data=b"1", headers=headers))[0] == 503
        async with session.put(cluster.file_url(path), data=b"1", headers=headers) as response:
            assert (response.status, response.headers["Retry-After"]) == (409, "1")
        assert (await outcome(session, cluster.url(), key))["state"] == "unknown"
    assert (await send(session, "PUT", cluster.file_url("demo/g"), data=b"2"))[0] == 201
    let_pass(cluster, monkeypatch, LONG_AGO_S)
    for path, key, state, result in (
        ("demo/f", "f", "not_done", (201, None)),
        ("demo/g", "g", "unknown", (409, "outcome_unknown")),
    ):
        assert (await outcome(session, cluster.url(), key))["state"] == state
        headers = {"Idempotency-Key": key}
        status, body = await send(session, "PUT", cluster.file_url(path, "n2"), data=b"1", headers=headers)
        assert (status, body.get("code")) == result


async def test_results_are_kept_for_a_day(cluster, session, monkeypatch) -> None:
    """Then the key is free for another request."""
    url = cluster.file_url("demo/f")
    assert (await send(session, "PUT", url, data=b"1", headers=KEY))[0] == 201
    for passed_s, state in ((KEPT_S - 60, "done"), (120, "not_done")):
        let_pass(cluster, monkeypatch, passed_s)
        for node in cluster.nodes.values():
            await run(node.services.expiry.job)
        assert (await outcome(session, cluster.url()))["state"] == state
    assert (await send(session, "PUT", url, data=b"2", headers=KEY))[0] == 201


async def test_command_and_client_repeat_a_write(cluster, tmp_path: Path) -> None:
    """`put --request-key` creates a file once however often it runs; `outcome` shows it."""
    source = tmp_path / "f"
    source.write_bytes(b"1")
    for _ in "12":
        put = ("put", source, "demo/f", "--if-absent", "--request-key", "a/b")
        assert (await dynafs(*put, url=cluster.url()))[0] == 0
    assert (await dynafs("outcome", "a/b", url=cluster.url("n2")))[1].startswith("done  demo/f  etag ")
    assert (await dynafs("outcome", "other", url=cluster.url()))[1] == "not done\n"
    async with DynafsClient(cluster.url()) as client:
        for _ in "12":
            await client.move("demo", "f", "demo", "g", is_new=True, request_key="m")
        assert (await client.outcome("m")).state == "done"
        assert await client.get("demo", "g") == b"1"
