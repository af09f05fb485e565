"""A cluster with encryption turned on, and the arguments by which boto3 asks for each kind of it."""

from base64 import b64encode
from contextlib import asynccontextmanager
from hashlib import md5, sha256

import aiohttp
import pytest

from tests.support.encryption import ENCRYPTION, shorten_settings_cache, turn_encryption_on
from tests.support.ports import free_port
from tests.support.s3.servers import S3Cluster

#: Its base64 has characters that URLs encode.
KEY = b"\xfb\xff" + sha256(b"a customer key for tests only").digest()[2:]
PART_BYTES = 5 << 20
ALGORITHM_HEADER, KEY_HEADER, MD5_HEADER = (
    f"x-amz-server-side-encryption-customer-{name}" for name in ("algorithm", "key", "key-md5")
)
DEFAULT = {"Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}]}


def customer(key):
    text, digest = (b64encode(one).decode() for one in (key, md5(key).digest()))
    return {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": text, "SSECustomerKeyMD5": digest}


SSE_S3, SSE_C, OTHER_KEY = {"ServerSideEncryption": "AES256"}, customer(KEY), customer(KEY[::-1])
KINDS = {"plain": {}, "sse-s3": SSE_S3, "sse-c": SSE_C}


def key_of(kind, prefix=""):
    """Return the arguments that read a file of this kind."""
    return {prefix + name: value for name, value in kind.items() if name in SSE_C}


def headers_of(kind):
    names = dict(zip(SSE_C, (ALGORITHM_HEADER, KEY_HEADER, MD5_HEADER), strict=True))
    return {names.get(name, "x-amz-server-side-encryption"): value for name, value in kind.items()}


def reported(given):
    """Return what a response says about encryption, or should say for a kind."""
    return {name: given[name] for name in (*SSE_S3, "SSECustomerAlgorithm", "SSECustomerKeyMD5") if name in given}


async def begin(s3, file, **arguments):
    return file | {"UploadId": (await s3.create_multipart_upload(**file, **arguments))["UploadId"]}


def listed(*parts):
    """Return the argument that completes an upload of these responses."""
    rows = [{name: part[name] for name in ("ETag", "ChecksumCRC32") if name in part} for part in parts]
    return {"MultipartUpload": {"Parts": [{"PartNumber": number, **row} for number, row in enumerate(rows, 1)]}}


async def post(s3, file, body, fields, changes=(), headers=None):
    """Send a form whose policy demands these fields; return the response and its text."""
    signed = await s3.generate_presigned_post(**file, Fields=fields, Conditions=[dict([one]) for one in fields.items()])
    form = aiohttp.FormData(signed["fields"] | dict(changes))
    form.add_field("file", body, filename="file")
    async with aiohttp.request("POST", signed["url"], data=form, headers=headers) as response:
        return response, await response.text()


@asynccontextmanager
async def encrypting(cluster, **s3):
    """Run a cluster with SSE-S3; yield it with a client."""
    address = f"127.0.0.1:{free_port()}"
    server = S3Cluster(cluster, f"http://{address}", None)
    with pytest.MonkeyPatch.context() as patch:
        patch.delenv("AWS_PROFILE", raising=False)
        shorten_settings_cache(patch)
        try:
            await cluster.launch(*cluster.names[1:], **ENCRYPTION)
            await cluster.start("n1", s3={"listen": address, **s3}, **ENCRYPTION)
            await turn_encryption_on(cluster)
            yield server, await server.client(rights={"*": ("admin",)}, retries={"total_max_attempts": 1})
        finally:
            server.close()
            await cluster.stop()
