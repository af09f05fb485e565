"""Public buckets of 0b0fedb, after an upgrade with a full stop."""

import asyncio

import pytest
from aiohttp import ClientSession

from dynafs.client import DynafsClient
from tests.support.contract.sessions import ROLE, boto
from tests.support.policy_documents import document, statement
from tests.support.processes import PatientCluster
from tests.support.releases import release
from tests.support.s3.servers import S3Client

PUBLIC, FOLDER = document(statement(resource="*/*")), document(statement(resource="*/folder/*"))
BY_ACL, BY_POLICY = ["acl-1", "acl-2"], ["policy-1", "policy-2", "narrowed", "kept"]
BUCKETS = [*BY_ACL, *BY_POLICY]


@pytest.fixture
async def nodes(tmp_path):
    made = PatientCluster(tmp_path / "cluster", 2, has_s3=True)
    yield made
    await made.stop()


async def public_at(url):
    async with ClientSession() as session:
        return [bucket for bucket in BUCKETS if (await session.head(f"{url}/{bucket}/f")).ok]


async def test_public_access_of_an_old_node_holds_and_is_withdrawn_by_either_setting(nodes, tmp_path):
    await nodes.start(source=release("0b0fedb", tmp_path))
    async with DynafsClient(nodes.url("n1")) as client:
        await asyncio.gather(*(client.put(bucket, "f", b"x") for bucket in BUCKETS))
        made = await client.make_key("s3", grants={"*": ("admin",)})
    first, second = (S3Client(nodes.s3_url(name), made.key.id, made.secret) for name in nodes.names)
    for bucket in BY_ACL:
        await first.put_bucket_acl(Bucket=bucket, ACL="public-read")
    for bucket in BY_POLICY:
        await first.put_bucket_policy(Bucket=bucket, Policy=PUBLIC)

    await nodes.stop()
    await nodes.start()
    for name, s3 in zip(nodes.names, (first, second), strict=True):
        assert await public_at(nodes.s3_url(name)) == BUCKETS
        assert (await s3.get_bucket_policy(Bucket="kept"))["Policy"] == PUBLIC
    await first.put_bucket_policy(Bucket="narrowed", Policy=FOLDER)
    assert await public_at(nodes.s3_url("n1")) == [one for one in BUCKETS if one != "narrowed"]
    for kind in ("acl", "policy"):
        await first.put_bucket_acl(Bucket=f"{kind}-1", ACL="private")
        await first.delete_bucket_policy(Bucket=f"{kind}-2")
    assert await public_at(nodes.s3_url("n1")) == ["kept"]
    sts = boto("sts", nodes.s3_url("n2"), made.key.id, made.secret)
    await asyncio.to_thread(sts.assume_role, **ROLE)
    for s3 in (first, second):
        await s3.close()
