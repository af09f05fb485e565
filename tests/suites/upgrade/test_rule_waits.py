"""Lifecycle rules that a release without the wait has stored."""

from dynafs.client import DynafsClient
from dynafs.core.files.lifecycle import Lifecycle, LifecycleRule
from tests.support.cli.in_process import dynafs
from tests.support.processes import PatientCluster
from tests.support.releases import release


def expiring(days):
    return Lifecycle((LifecycleRule(id="all", expire_days=days),))


async def test_rules_from_before_the_upgrade_go_on_and_later_ones_through_an_old_node_wait(tmp_path):
    nodes, source = PatientCluster(tmp_path / "cluster", 3), release("18197327", tmp_path)
    try:
        for name in nodes.names:
            await nodes.launch(name, source=source)
        await nodes.wait_ready()
        async with DynafsClient(nodes.url("n1"), is_ring_aware=False) as old:
            for bucket in ("before", "after"):
                await old.make_bucket(bucket)
            await old.set_lifecycle("before", expiring(30))
            await nodes.kill("n3")
            await nodes.launch("n3")
            await nodes.wait_ready()
            async with DynafsClient(nodes.url("n3"), is_ring_aware=False) as new:
                assert not (await new.lifecycle_wait("before")).rule_ids
                await new.set_lifecycle("before", expiring(30))
                assert not (await new.lifecycle_wait("before")).rule_ids
                for bucket, earlier in (("before", expiring(30)), ("after", Lifecycle())):
                    code, _, err = await dynafs("lifecycle", bucket, "--expire-days", "3", url=old.url)
                    assert (code, "applies them at once" in err) == (0, True)
                    wait = await new.lifecycle_wait(bucket)
                    assert (len(wait.rule_ids), wait.earlier, wait.older_nodes) == (1, earlier, ["n1", "n2"])
                assert (await dynafs("lifecycle", "before", "--expire-days", "1", "--dry-run", url=old.url))[0] == 1
                assert (await old.bucket("before")).lifecycle == expiring(3)
                await new.act_on_job("lifecycle", "pause")
                assert (await old.job("lifecycle")).is_paused
    finally:
        await nodes.stop()
