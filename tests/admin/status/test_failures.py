"""The verdict follows what happens to requests and jobs, also for causes that it has no rule for."""

import asyncio
import errno
import json
import os
import re
import shutil
import time

import aiohttp
import pytest

from dynafs import errors
from dynafs.admin.notices.damper import DELAY_CHECKS
from dynafs.core.wire.messages.records import ScanRecords
from dynafs.errors.blame import blame_of
from dynafs.http.errors import status_of
from dynafs.local.storage.chunk_batch import ChunkBatch
from tests.support.event_receiver import EventReceiver
from tests.support.lost_nodes import request, run
from tests.support.waiting import until, until_equal
from tests.support.websites import serving_sites

SECRET = "what-a-client-sent"
SINCE = r"since \d{4}-\d\d-\d\d \d\d:\d\d:\d\d UTC"
#: With the timeout of `LocalCluster`: longer than the quiet time of 15 timeouts, and than the 225 without a success.
QUIET_S, IDLE_S = 151, 2251


class Unheard(errors.DynafsError):
    code = "unheard_of"


def raising(error):
    def fail(*_arguments, **_options):
        raise error()

    return fail


async def status(cluster, at="n1"):
    """Return the verdict, the texts of the problems, and the next step."""
    code, body = await request(cluster, at, "/v1/status")
    assert code == 200, body
    assert SECRET.encode() not in body
    found = json.loads(body)
    return found["verdict"], [one["text"] for one in found["problems"]], found["next_step"]


async def put(cluster, at, times=1, body=b"small", query=""):
    path = f"/v1/files/demo/{SECRET}{query}"
    return {(await request(cluster, at, path, "PUT", data=body))[0] for _ in range(times)}


@pytest.fixture
def let_pass(monkeypatch):
    """Return a function that moves the nodes' monotonic clocks ahead."""
    passed = []
    monkeypatch.setattr("dynafs.system.SystemClock.monotonic_s", lambda _: time.monotonic() + sum(passed))
    return passed.append


async def test_an_unknown_error_is_reported_until_requests_succeed_again(make_cluster, monkeypatch, let_pass):
    cluster = make_cluster(outbound={"status_delay_s": 86_400})
    await cluster.start()
    async with EventReceiver() as hook:
        await run(cluster, f"target set ops {hook.url} --status")
        assert await put(cluster, "n2") == {201}
        for _ in range(5):
            assert (await request(cluster, "n2", "/v1/files/demo/missing"))[0] == 404
            assert await put(cluster, "n2", query="?w=9") == {400}
        with monkeypatch.context() as planted:
            planted.setattr(cluster.nodes["n2"].services.stamps, "next", raising(lambda: KeyError(SECRET)))
            assert await put(cluster, "n2", 2) == {500}
            assert (await status(cluster))[0] == "healthy"
            for _ in range(3):
                assert await put(cluster, "n2") == {500}
                for _ in range(10):
                    assert (await request(cluster, "n2", f"/v1/files/demo/{SECRET}"))[0] == 200
        verdict, (text,), step = await status(cluster)
        assert (verdict, step) == ("unavailable", "find the cause in the log of n2")
        assert re.fullmatch(rf"n2 fails to answer PUT requests: KeyError at dynafs/\S+; 5 failures {SINCE}", text)
        assert text in await run(cluster, "status", "n3", code=2)
        assert b"\ndynafs_failing_work 1.0" in (await request(cluster, "n2", "/metrics"))[1]
        for _ in range(DELAY_CHECKS + 2):
            await asyncio.gather(*(node.services.notifier.check() for node in cluster.nodes.values()))
        (message,) = hook.bodies
        assert text in message["text"]

    let_pass(QUIET_S)
    assert (await status(cluster))[:2] == ("warning", [text]), "nothing has shown that uploads work again"
    assert await put(cluster, "n2") == {201}
    assert (await status(cluster))[0] == "healthy"


async def test_every_api_counts_and_an_idle_node_forgets(tmp_path, monkeypatch, let_pass):
    async with serving_sites(tmp_path) as sites:
        bucket = await sites.publish()
        presigned = await sites.s3.generate_presigned_url("get_object", {"Bucket": bucket, "Key": "index.html"})
        token = {"Authorization": f"Bearer {sites.cluster.settings('n1').http.token}"}
        timeout_s = sites.cluster.settings("n1").timeouts.request_s

        async def get(url, **headers):
            async with aiohttp.request("GET", url, headers=headers) as response:
                return response.status

        async def visit():
            return (await sites.fetch(bucket)).status

        native = sites.cluster.file_url(f"{bucket}/index.html")
        ways = {
            "fast path": lambda: get(native, **token),
            "native": lambda: get(f"{native}?r=1", **token),
            "S3": lambda: get(presigned),
            "website": visit,
        }
        for way, send in ways.items():
            assert await send() == 200, way
            with monkeypatch.context() as planted:
                planted.setattr(sites.cluster.nodes["n1"].services.gateway, "stat", raising(lambda: Unheard(SECRET)))
                assert [await send() for _ in range(3)] == [500] * 3, way
            for path in ("/readyz", "/healthz", "/metrics", "/v1/status", f"/v1/files/{bucket}"):
                assert (await request(sites.cluster, "n1", path, headers=token))[0] == 200, path
            (problem,) = (await sites.client.status()).problems
            assert problem.text.startswith("n1 fails to answer GET requests: unheard_of; 3 failures since"), way
            assert problem.level == "unavailable", "only a download shows that downloads work"
            let_pass(16 * timeout_s)
            assert (await sites.client.status()).verdict == "warning", way
            let_pass(210 * timeout_s)
            assert (await sites.client.status()).verdict == "healthy", way


async def test_a_bulk_delete_counts_once_and_its_retry_ends_the_problem(tmp_path, monkeypatch, let_pass):
    async with serving_sites(tmp_path) as sites:
        bucket, paths = await sites.publish(), "abcde"

        async def native():
            body = {"files": [{"path": one} for one in paths]}
            token = {"Authorization": f"Bearer {sites.cluster.settings('n1').http.token}"}
            await request(sites.cluster, "n1", f"/v1/deletes/{bucket}", "POST", json=body, headers=token)

        async def s3():
            await sites.s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": one} for one in paths]})

        for send in (native, s3):
            with monkeypatch.context() as planted:
                planted.setattr(sites.cluster.nodes["n1"].services.deletion, "delete_many", fail_entries)
                for expected in ("healthy", "healthy", "unavailable"):
                    await send()
                    assert (await sites.client.status()).verdict == expected
            await send()
            let_pass(16 * sites.cluster.settings("n1").timeouts.request_s)
            assert (await sites.client.status()).verdict == "healthy"


async def fail_entries(_bucket, entries, *_):
    for entry in entries:
        entry.end(Unheard(SECRET))


@pytest.mark.parametrize(
    ("path", "target", "value"),
    [
        ("/v1/watch/demo", "objects.listening.listeners.LISTENERS_PER_KEY_MAX", 0),
        ("/v1/files/demo/f?r=1", "http.connections.connection_limits.ConnectionLimits.admit", lambda *_: "address"),
        (
            "/v1/files/demo/f?r=1",
            "http.native.router.Router.route",
            raising(lambda: errors.ProviderUnavailable("down")),
        ),
    ],
    ids=["listeners", "connections", "provider"],
)
async def test_limits_of_one_client_and_a_lost_provider_do_not_count(
    make_cluster, monkeypatch, let_pass, path, target, value
):
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start()
    assert await put(cluster, "n1") == {201}
    with monkeypatch.context() as planted:
        planted.setattr(f"dynafs.{target}", value)
        for _ in range(3):
            let_pass(13)
            assert (await request(cluster, "n1", path))[0] == 503
    assert (await status(cluster))[:2] == ("healthy", [])


async def test_a_replica_that_fails_to_read_has_missed_no_write(cluster, monkeypatch, let_pass):
    assert await put(cluster, "n1", query="?w=3") == {201}
    await cluster.wait_settled()
    with monkeypatch.context() as planted:
        planted.setattr(cluster.nodes["n3"].store, "scan_records", raising(lambda: errors.StoreFailed("cannot read")))
        for at in ("n1", "n3") * 3:
            with pytest.raises(errors.DynafsError):
                await cluster.nodes[at].services.cluster.call("n3", ScanRecords(b"", 10))
    assert (await status(cluster))[1][0].startswith("n3 fails to serve its replicas: cannot read")
    let_pass(QUIET_S)
    assert not any("failed to store" in one for one in (await status(cluster))[1])


async def test_a_failing_replica_is_reported_and_stays_behind_until_it_is_repaired(cluster, monkeypatch, let_pass):
    """The quorum hides the failures from clients."""
    await cluster.wait_settled()
    n3, fold, index = cluster.nodes["n3"], ChunkBatch.fold, cluster.rows("n3").index
    fail = raising(lambda: LookupError(SECRET))

    async def texts():
        return " | ".join((await status(cluster))[1])

    with monkeypatch.context() as planted:
        planted.setattr(ChunkBatch, "fold", lambda self, write: (fail if self._index is index else fold)(self, write))
        for at, work in (("n3", "write chunks to its disk"), ("n1", "serve its replicas")):

            async def is_reported(at=at, work=work):
                assert await put(cluster, at, body=os.urandom(200_000)) == {201}
                return f"n3 fails to {work}: commit failed: LookupError at dynafs/" in await texts()

            await until(is_reported)
        verdict, problems, _ = await status(cluster)
        assert (verdict, {one[:2] for one in problems}) == ("degraded", {"n3"})
    assert await put(cluster, "n1", body=os.urandom(200_000), query="-again?w=3") == {201}
    let_pass(QUIET_S)
    verdict, (text,), step = await status(cluster)
    assert (verdict, text.split(", ")[0]) == ("degraded", "n3 has failed to store writes")
    for command in re.findall("`dynafs (.*?)`", step):
        await run(cluster, command)
    await until_equal("", texts)
    assert len(await n3.store.scan_chunks(b"", 100)) >= 2
    await run(cluster, "census")

    let_pass(2 * cluster.settings("n2").healing.anti_entropy_interval_s)
    await cluster.stop("n2")
    await cluster.start("n2", healing={"anti_entropy_after_return_s": 3600})
    assert "failed to store" not in await texts(), "n2 has only forgotten its comparison"


async def test_failures_because_of_others_blame_nobody_and_leave_the_cause_first(cluster, monkeypatch):
    assert await put(cluster, "n1") == {201}
    await cluster.wait_settled()
    with monkeypatch.context() as planted:
        refuse = raising(lambda: errors.ReplicaIncomplete(["n1"]))
        for name in ("n2", "n3"):
            for method in ("load_record", "load_records", "put_record"):
                planted.setattr(cluster.nodes[name].store, method, refuse)
        assert await put(cluster, "n1", 3) == {503}
    verdict, (text,), _ = await status(cluster, "n2")
    assert verdict == "unavailable"
    assert re.fullmatch(rf"requests fail; 3 failures {SINCE} through n1 \(.*incomplete.*\)", text)

    await cluster.stop("n3")
    assert await put(cluster, "n1", 3, query="?w=3") == {503}
    verdict, (cause, *_, effect), step = await status(cluster)
    assert (verdict, cause.split(";")[0], step.split(";")[0]) == ("degraded", "n3 cannot be reached", "start n3")
    assert effect.startswith("requests fail; ")
    await cluster.stop("n2")
    assert not any(one.startswith("requests fail") for one in (await status(cluster))[1])
    await cluster.start("n2", "n3")

    async def has_ended():
        return not any(one.startswith("requests fail") for one in (await status(cluster))[1])

    await until(has_ended)


async def test_overload_counts_once_it_lasts_and_jobs_until_a_good_run(make_cluster, monkeypatch, let_pass):
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start()
    node = cluster.nodes["n1"]
    assert await put(cluster, "n1") == {201}
    with monkeypatch.context() as planted:
        planted.setattr(node.services.gateway, "stat", raising(lambda: errors.Overloaded(SECRET)))
        for expected in ("healthy", "healthy", "warning"):
            for _ in range(5):
                assert (await request(cluster, "n1", "/v1/files/demo/f"))[0] == 503
            verdict, problems, _ = await status(cluster)
            assert verdict == expected
            let_pass(13)
        assert problems[0].startswith("n1 fails to keep up with its clients: it refuses them as overloaded; 15 fail")
    let_pass(13)
    assert (await status(cluster))[0] == "healthy"

    job = node.services.jobs["scrub"]

    async def run_job():
        begun = job.status.begun
        job.run_now()
        await until(lambda: job.status.runs + job.status.failures > begun)
        return await status(cluster)

    with monkeypatch.context() as planted:
        planted.setattr(node.store, "scan_quarantine", lambda *_: [])
        planted.setattr(node.store, "scan_chunks", raising(lambda: errors.StoreFailed("cannot read: the cable is off")))
        assert [(await run_job())[0] for _ in range(3)] == ["healthy", "healthy", "warning"]
        let_pass(IDLE_S)
        _, (text,), step = await status(cluster)
        assert re.fullmatch(
            rf"n1 fails to run the job scrub: cannot read: the cable is off; \d+ failures {SINCE}", text
        )
        planted.setattr(node.store, "scan_chunks", raising(lambda: OSError(errno.EXDEV, SECRET)))
        (text,) = (await run_job())[1]
        assert os.strerror(errno.EXDEV) in text
    await run(cluster, step.split("`")[1].removeprefix("dynafs "))

    async def verdict_now():
        return (await status(cluster))[0]

    await until_equal("healthy", verdict_now)


async def test_a_node_that_cannot_report_its_health_is_not_healthy(cluster, monkeypatch):
    monkeypatch.setattr(cluster.nodes["n3"].services.trust, "problems", raising(ValueError))
    verdict, (text,), _ = await status(cluster)
    assert (verdict, text.split(",")[0]) == ("warning", "n3 does not report its health (internal_error)")


async def test_the_minute_after_one_of_two_disks_is_replaced(make_cluster):
    """With the quorums of a machine with two disks, reads work after the refill, but conditional writes may not."""
    healing = {"anti_entropy_interval_s": 0.2, "anti_entropy_after_return_s": 0.2}
    cluster = make_cluster(count=2, n=2, r=1, w=2, healing=healing, cluster={"max_clock_skew_ms": 3_600_000})
    await cluster.start()
    assert await put(cluster, "n1") == {201}
    await cluster.stop("n2")
    shutil.rmtree(cluster.path / "n2")
    await cluster.start("n2", timeouts={"request_s": 0.7})

    async def settled():
        found = await status(cluster)
        return not re.search("refill|away|answer|reached|report", " ".join(found[1])) and found

    verdict, problems, _ = await until(settled)
    assert (await request(cluster, "n1", f"/v1/files/demo/{SECRET}"))[0] == 200
    assert verdict == "warning"
    assert re.fullmatch(
        r"the disk of n2 was just replaced: conditional writes can fail, for 3\d{3} s more", problems[0]
    )


def test_no_error_that_is_a_clients_fault_is_blamed_on_the_node():
    """Peers get these errors, too, when a commit is forwarded."""
    kinds = [one for one in vars(errors).values() if isinstance(one, type) and issubclass(one, errors.DynafsError)]
    refusals = [one.__new__(one) for one in kinds if not issubclass(one, errors.QuorumError)]
    blamed = [type(one).__name__ for one in refusals if status_of(one) < 500 and blame_of(one) != "nobody"]
    assert blamed == []
