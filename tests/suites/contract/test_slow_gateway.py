"""Uploads that wait for peers for longer than their clients' timeouts, and than the node's limits for slow clients."""

import asyncio
import random
from concurrent.futures import ThreadPoolExecutor
from io import BytesIO

from aiohttp import ClientSession, ClientTimeout, FormData
from botocore.credentials import Credentials

from dynafs.mirror.s3.fast_path import FastPath
from tests.support.contract.deployment import deploy
from tests.support.s3.servers import S3Client
from tests.support.waiting import until

MIB = 1 << 20
#: Too large for the socket buffers, so that its sender blocks.
LARGE = random.Random(0).randbytes(30 * MIB)
PART, SMALL = LARGE[: 8 * MIB], LARGE[:MIB]
TIMEOUT_S = 3


async def test_clients_outlast_a_send_budget_that_slow_peers_hold(tmp_path, monkeypatch):
    monkeypatch.setattr("dynafs.objects.contents.read_ahead.DELAY_S", 0.2)
    monkeypatch.setattr("dynafs.http.pipeline.heartbeat.SILENCE_S_MAX", 0.5)
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(16))
    async with deploy(tmp_path, 1, body_stall_timeout_s=TIMEOUT_S, body_rate_window_s=TIMEOUT_S) as one:
        await one.cluster.stop("n1")
        limits = {"admission_timeout_s": 1.0, "upload_seat_bytes": 3 * MIB}
        await one.cluster.launch("n1", s3={"listen": one.s3_url[7:]}, limits=limits)
        services, admin = one.cluster.nodes["n1"].services, one.admin
        await until(lambda: services.readiness() == "ready")
        bucket = await one.bucket(chunk_size_bytes=4 * MIB)
        impatient = {"retries": {"total_max_attempts": 1}, "connect_timeout": TIMEOUT_S, "read_timeout": TIMEOUT_S}
        s3 = S3Client(one.s3_url, admin.key_id, admin.secret, **impatient)
        upload = {"Bucket": bucket, "Key": "parts"}
        upload["UploadId"] = (await admin.s3.create_multipart_upload(**upload))["UploadId"]
        form = await admin.s3.generate_presigned_post(bucket, "form")
        posted = FormData(form["fields"])
        posted.add_field("file", BytesIO(SMALL), filename="form")
        timeout, key = ClientTimeout(sock_read=TIMEOUT_S), {"Authorization": f"Bearer {admin.token}"}
        async with ClientSession(timeout=timeout, raise_for_status=True) as http:
            with await services.sending.take(services.sending.size_bytes, may_cut=False):
                uploads = asyncio.gather(
                    s3.upload_part(**upload, PartNumber=1, Body=PART),
                    s3.put_object(Bucket=bucket, Key="large", Body=LARGE),
                    http.post(form["url"], data=posted),
                    http.put(f"{one.url}/v1/files/{bucket}/native", data=BytesIO(PART), headers=key),
                    return_exceptions=True,
                )
                await asyncio.sleep(TIMEOUT_S + 1.5)
            results = await uploads
        assert [result for result in results if isinstance(result, Exception)] == []
        parts = {"Parts": [{"PartNumber": 1, "ETag": results[0]["ETag"]}]}
        await admin.s3.complete_multipart_upload(**upload, MultipartUpload=parts)
        for path, contents in {"parts": PART, "large": LARGE, "form": SMALL, "native": PART}.items():
            assert await admin.client.get(bucket, path) == contents, path
        assert not one.cluster.nodes["n1"].store.spool.held_bytes
        s3.boto.close()


async def test_mirror_may_be_blocked_in_sending_for_longer_than_its_connect_timeout(tmp_path):
    async with deploy(tmp_path, 1) as one:
        bucket, sending = await one.bucket(chunk_size_bytes=MIB), one.cluster.nodes["n1"].services.sending
        key = one.admin.key_id, one.admin.secret
        s3 = S3Client(
            one.s3_url, *key, signature_version="s3v4", connect_timeout=0.3, s3={"payload_signing_enabled": False}
        )
        path = FastPath(s3.boto, Credentials(*key), None)
        await s3.get_bucket_versioning(Bucket=bucket)
        arguments = {"Bucket": bucket, "Key": "large", "Body": BytesIO(LARGE), "ContentLength": len(LARGE)}
        with await sending.take(sending.size_bytes, may_cut=False):
            upload = asyncio.create_task(asyncio.to_thread(path.call, "put_object", arguments))
            await asyncio.sleep(1)
        await upload
        path.close()
        s3.boto.close()
        assert await one.admin.client.get(bucket, "large") == LARGE
