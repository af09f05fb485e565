"""A node of 0.2.0 next to one whose policies have condition keys that it does not know."""

import pytest

from dynafs.client import DynafsClient
from dynafs.errors import ServerRefused
from tests.support.policy_documents import document, key_document, statement
from tests.support.processes import PatientCluster
from tests.support.releases import release

STALE = statement("Deny", Condition={"NumericGreaterThan": {"s3:signatureAge": 600_000}})
OF_BUCKET, OF_KEY = document(STALE), key_document(statement(resource="other/*"), STALE)


@pytest.fixture
async def nodes(tmp_path):
    made = PatientCluster(tmp_path / "cluster", 2)
    yield made
    await made.stop()


async def test_an_old_node_denies_and_keeps_such_policies(nodes, tmp_path):
    await nodes.launch("n1", source=release("9cba1069", tmp_path))
    await nodes.launch("n2")
    await nodes.wait_ready()
    async with DynafsClient(nodes.url("n2"), is_ring_aware=False) as new:
        for bucket in ("demo", "other"):
            await new.put(bucket, "a", b"x")
        await new.set_bucket_policy("demo", OF_BUCKET)
        made = await new.make_key("app", grants={"*": ("read",)}, policy=OF_KEY)
        token = f"{made.key.id}.{made.secret}"
        for bucket, credential in (("demo", ""), ("other", token)):
            async with DynafsClient(nodes.url("n2"), credential, is_ring_aware=False) as client:
                await client.get(bucket, "a")
            async with DynafsClient(nodes.url("n1"), credential, is_ring_aware=False) as client:
                with pytest.raises(ServerRefused, match="policy denies it"):
                    await client.get(bucket, "a")
        async with DynafsClient(nodes.url("n1"), is_ring_aware=False) as old:
            await old.expire_key(made.key.id, 4 * 10**12)
            assert (await old.bucket_policy("demo"), await old.key_policy(made.key.id)) == (OF_BUCKET, OF_KEY)
