"""Lifecycle filters wait for the end of an upgrade: an older owner would not check the tags of what it deletes."""

import pytest

from dynafs.api.spec import BucketSpec, Spec
from dynafs.client import DynafsClient
from dynafs.core.files.lifecycle import Lifecycle, LifecycleRule
from dynafs.errors import ServerRefused
from tests.support.processes import PatientCluster
from tests.support.releases import release


async def test_filter_is_refused_beside_an_older_node_which_still_takes_conditional_writes(tmp_path):
    nodes = PatientCluster(tmp_path / "cluster", 2)
    rules = (LifecycleRule(id="tagged", tags={"a": "b"}, expire_days=1),)
    try:
        await nodes.launch("n1", source=release("9cba1069", tmp_path))
        await nodes.launch("n2")
        await nodes.wait_ready()
        async with DynafsClient(nodes.url("n2")) as client:
            for path in "abcdefgh":
                await client.put("demo", path, b"x", headers={"If-None-Match": "*"})
            with pytest.raises(ServerRefused, match="upgrade n1 first"):
                await client.set_lifecycle("demo", Lifecycle(rules))
            with pytest.raises(ServerRefused, match="upgrade n1 first"):
                await client.apply_spec(Spec(buckets={"demo": BucketSpec(lifecycle=rules)}))
            assert (await client.bucket("demo")).lifecycle.rules == ()
    finally:
        await nodes.stop()
