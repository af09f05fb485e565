"""Requests that need every holder of a coded file, while one restarts. The waits are those of a very large file."""

import asyncio
import random
import xml.etree.ElementTree as ET
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime

import pytest
from aiohttp import ClientSession

from dynafs.client import DynafsClient
from dynafs.errors import ServerRefused
from dynafs.local.observe import metrics
from dynafs.objects.contents.claims import BATCH_CHUNKS_MAX
from tests.support.coding import pieces, turn_code_on
from tests.support.contract.deployment import deploy
from tests.support.ports import free_port
from tests.support.s3.servers import S3Client, refusal
from tests.support.waiting import until, until_equal

MIB = 1 << 20
DATA = random.Random(0).randbytes(MIB)
READ_TIMEOUT_S = 4


@pytest.fixture
def _long_wait(monkeypatch):
    monkeypatch.setattr("dynafs.objects.contents.claims.MOVE_BYTES_PER_S", 1)
    monkeypatch.setattr("dynafs.objects.contents.claims.WAIT_S_MAX", 600)
    monkeypatch.setattr("dynafs.http.pipeline.heartbeat.SPACE_INTERVAL_S", 0.1)
    monkeypatch.setattr("dynafs.http.pipeline.heartbeat.SILENCE_S_MAX", 0.5)
    monkeypatch.setattr("dynafs.client.requests.connection.IDLE_TIMEOUT_S", READ_TIMEOUT_S)


@pytest.fixture
async def one(tmp_path):
    """Return a coded deployment with "file" in the buckets "plain" and "versioned"."""
    async with deploy(tmp_path) as one:
        await turn_code_on(one.cluster)
        for bucket in ("plain", "versioned"):
            await one.admin.client.make_bucket(bucket)
        await one.admin.client.set_versioning("versioned", "enabled")
        for bucket in ("plain", "versioned"):
            await one.admin.client.put(bucket, "file", DATA)
        yield one


def impatient(one):
    settings = {"retries": {"total_max_attempts": 1}, "read_timeout": READ_TIMEOUT_S}
    return S3Client(one.s3_url, one.admin.key_id, one.admin.secret, **settings)


async def begun(s3, bucket, key):
    upload = {"Bucket": bucket, "Key": key}
    return upload | {"UploadId": (await s3.create_multipart_upload(**upload))["UploadId"]}


async def uploaded(s3, bucket, key):
    upload = await begun(s3, bucket, key)
    part = await s3.upload_part(**upload, PartNumber=1, Body=DATA)
    return upload | {"MultipartUpload": {"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]}}


@pytest.mark.usefixtures("_long_wait")
async def test_clients_outlast_a_restart_that_is_longer_than_their_timeout(one):
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(32))
    s3, other, admin = impatient(one), impatient(one), one.admin.client
    other.boto.meta.events.register("before-send", lambda request, **_: request.headers.update({"User-Agent": "Go"}))
    for path in ("tagged", "old name", "taken"):
        await admin.put("plain", path, DATA)
    before = datetime.fromtimestamp(await admin.restore_point("versioned") / 1000, UTC)
    await admin.put("versioned", "file", b"replaced")
    source, taken = {"CopySource": "plain/file"}, {"Bucket": "plain", "Key": "taken", "IfNoneMatch": "*"}
    async with DynafsClient(one.url, one.admin.token, is_ring_aware=False) as client:
        requests = {
            "completed": s3.complete_multipart_upload(**await uploaded(one.admin.s3, "plain", "completed")),
            "version": s3.complete_multipart_upload(**await uploaded(one.admin.s3, "versioned", "version")),
            "part": s3.upload_part_copy(**await begun(one.admin.s3, "plain", "part"), PartNumber=1, **source),
            "copied": s3.copy_object(Bucket="plain", Key="copied", ChecksumAlgorithm="SHA256", **source),
            "tagged": s3.put_object_tagging(
                Bucket="plain", Key="tagged", Tagging={"TagSet": [{"Key": "a", "Value": "b"}]}
            ),
            "refused": refusal(s3.copy_object(**taken, **source)),
            "refused in the body": refusal(other.copy_object(**taken, **source)),
            "moved": client.move("plain", "old name", "plain", "moved"),
            "restored": client.restore("versioned", "file", at=before),
            "native refusal": client.copy("plain", "file", "plain", "taken", is_new=True),
        }
        await one.cluster.stop("n3")
        tasks = {name: asyncio.create_task(request) for name, request in requests.items()}
        ended, _ = await asyncio.wait(tasks.values(), timeout=READ_TIMEOUT_S + 1)
        await one.cluster.launch("n3")
        await asyncio.wait(tasks.values())
    assert not ended
    with pytest.raises(ServerRefused) as refused:
        await tasks.pop("native refusal")
    results = {name: task.result() for name, task in tasks.items()}
    assert (refused.value.status, results["refused"]) == (412, ("PreconditionFailed", 412))
    assert results["refused in the body"] == ("PreconditionFailed", 500)  # botocore's status for an error in a 200
    assert [line["status"] for line in await one.audit_lines("plain") if "taken" in line["path"]][-2:] == [412, 412]
    head = await one.admin.s3.head_object(Bucket="versioned", Key="version")
    assert (results["version"]["VersionId"], results["completed"]["ETag"]) == (head["VersionId"], head["ETag"])
    assert results["copied"]["CopyObjectResult"]["ChecksumSHA256"]
    assert results["part"]["CopyPartResult"]["ETag"]
    for name in ("plain/completed", "plain/copied", "plain/tagged", "plain/moved", "versioned/file"):
        assert await admin.get(*name.split("/")) == DATA, name
    assert await pieces(one.cluster) == (6, 0)
    s3.boto.close()
    other.boto.close()


@pytest.mark.usefixtures("_long_wait")
async def test_copy_ends_though_its_node_is_the_next_to_stop(one):
    await one.cluster.stop("n2")
    await one.cluster.launch("n2", s3={"listen": (address := f"127.0.0.1:{free_port()}")}, timeouts={"shutdown_s": 60})
    await until(lambda: one.cluster.nodes["n2"].services.readiness() == "ready")
    s3 = S3Client(f"http://{address}", one.admin.key_id, one.admin.secret, signature_version="s3v4")
    url = await s3.generate_presigned_url("copy_object", {"Bucket": "plain", "Key": "copy", "CopySource": "plain/file"})
    await one.cluster.stop("n3")
    async with ClientSession() as http, http.put(url, headers={"X-Amz-Copy-Source": "plain/file"}) as answer:
        stopping = asyncio.create_task(one.cluster.stop("n2"))
        await one.cluster.launch("n3")
        assert ET.fromstring(await answer.read()).tag.endswith("CopyObjectResult")
    await stopping


async def test_moves_wait_for_memory_and_end_when_the_holder_is_back(tmp_path, monkeypatch):
    monkeypatch.setattr("dynafs.objects.contents.claims.WAIT_S_MAX", 0)
    monkeypatch.setattr("dynafs.http.pipeline.heartbeat.SPACE_INTERVAL_S", 0.3)
    async with deploy(tmp_path) as one:
        await turn_code_on(one.cluster)
        await one.cluster.stop("n1")
        await one.cluster.launch("n1", s3={"listen": one.s3_url[7:]}, limits={"admission_timeout_s": 0.1})
        services, data = one.cluster.nodes["n1"].services, random.Random(1).randbytes(10 * MIB)
        await until(lambda: all(map(services.cluster.is_up, one.cluster.names)) and services.readiness() == "ready")
        bucket = await one.bucket(chunk_size_bytes=MIB)
        await one.admin.client.put(bucket, "file", data)
        source = f"{bucket}/file"
        url = await one.admin.s3.generate_presigned_url(
            "copy_object", {"Bucket": bucket, "Key": "copy", "CopySource": source}
        )
        await one.cluster.stop("n3")
        await until(lambda: not services.cluster.is_up("n3"))
        async with ClientSession() as http:
            with await services.sending.take(services.sending.size_bytes, timeout_s=60):
                answer = await http.put(url, headers={"X-Amz-Copy-Source": source})
                assert await pieces(one.cluster) == (40, 0)
                await one.cluster.launch("n3")
                await until(lambda: services.cluster.is_up("n3"))
                before = large_chunks_written()
            assert "CopyObjectResult" in await answer.text()
        assert large_chunks_written() - before == BATCH_CHUNKS_MAX
        assert await one.admin.client.get(bucket, "copy") == data
        await until(lambda: services.sending.held_bytes == 0)


def large_chunks_written():
    return sum(one.value for one in metrics.large_chunks_written.collect()[0].samples if one.name.endswith("_total"))


@pytest.mark.usefixtures("_long_wait")
async def test_upload_goes_on_while_its_renewal_waits(tmp_path):
    grace_s, chunks = 1.0, [random.Random(number).randbytes(MIB) for number in range(3)]
    async with deploy(tmp_path, healing={"collection_grace_s": grace_s}) as one:
        await turn_code_on(one.cluster)
        bucket = await one.bucket(chunk_size_bytes=MIB)

        async def body():
            yield chunks[0]
            await until_equal((6, 0), lambda: pieces(one.cluster))
            await one.cluster.stop("n3")
            await asyncio.sleep(grace_s / 2)
            yield b"".join(chunks[1:])
            await until_equal((4, 4), lambda: pieces(one.cluster))
            await one.cluster.launch("n3")

        await one.admin.client.put(bucket, "file", body())
        assert await one.admin.client.get(bucket, "file") == b"".join(chunks)
