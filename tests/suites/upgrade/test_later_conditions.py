"""Policies with condition keys that a node of 0.2.0 does not know, and would read as a Deny of everything."""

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


async def test_such_policies_wait_for_an_old_node(nodes, tmp_path):
    await nodes.launch("n1", source=release("9cba1069", tmp_path))
    await nodes.launch("n2")
    await nodes.wait_ready()
    async with DynafsClient(nodes.url("n2"), is_ring_aware=False) as new:
        await new.put("demo", "a", b"x")
        refusal = "upgrade n1 first: the condition key s3:signatureAge"
        with pytest.raises(ServerRefused, match=refusal):
            await new.set_bucket_policy("demo", OF_BUCKET)
        with pytest.raises(ServerRefused, match=refusal):
            await new.make_key("app", grants={"*": ("read",)}, policy=OF_KEY)
    async with DynafsClient(nodes.url("n1"), is_ring_aware=False) as old:
        await old.get("demo", "a")
