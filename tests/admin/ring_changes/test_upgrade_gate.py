"""The first use of a feature of wire version 6 or later makes the upgrade final."""

import json
from contextlib import suppress

import pytest
from structlog.testing import capture_logs

from dynafs.api.oidc import ProviderSpec, RoleSpec
from dynafs.api.spec import BucketSpec, Spec
from dynafs.client import NotificationRule
from dynafs.core.access.key import ROOT_KEY, AccessKey
from dynafs.core.wire import features
from dynafs.errors import NotSafe, RequestInvalid
from dynafs.launch.node import Node
from tests.support.contract.policies import document
from tests.support.oidc import HOME_POLICY
from tests.support.waiting import until


async def restart(cluster, name, wire_version):
    await cluster.stop(name)
    cluster.nodes[name] = Node(cluster.settings(name), wire_version=wire_version)
    await cluster.nodes[name].start()


def policy_with(**fields):
    return document({"Effect": "Allow", "Action": "s3:*", "Resource": "*"} | fields)


#: {policy: whether 0.2.0 parses it}
POLICIES = {
    policy_with(Action="STS:assumerole").replace("STS", r"\u0053TS"): False,
    policy_with(Action="s3:*ListenBucket*"): False,
    policy_with(Action="s3:Liste?BucketNotification"): False,
    policy_with(Resource="arn:aws:s3:::b/${JWT:sub}").replace("$", r"\u0024"): False,
    policy_with(Condition={"StringLike": {"s3:prefix": "${jwt:email}"}}): False,
    **{
        policy_with(Condition={"Null": {key: "true"}}): False
        for key in ("JWT:groups", "s3:signatureAge", "s3:TlsVersion", "s3:ObjectCreationOperation")
    },
    policy_with(Action=["s3:List*", "s3:*Notification", "s3:PutBucketNotification", "s3:RestoreObject"]): True,
    policy_with(Sid="${jwt:sub}", Resource="arn:aws:s3:::b/${$}{jwt:sub}/${aws:username}"): True,
    policy_with(Condition={"StringLike": {"s3:prefix": ["sts:logs/*", "s3:listen/*"]}}): True,
}


async def test_policy_waits_for_an_older_member_only_if_that_cannot_parse_it(cluster):
    services, stored = cluster.nodes["n1"].services, dict.fromkeys(POLICIES, False)
    await restart(cluster, "n3", 5)
    await until(lambda: services.cluster.is_up("n3") and services.cluster.membership.wire_version("n3") == 5)
    for number, policy in enumerate(POLICIES):
        with suppress(NotSafe):
            await services.access_keys.store(AccessKey(id=f"key-{number}").with_policy(policy), "secret")
            stored[policy] = True
    assert stored == POLICIES


async def test_gate_waits_for_all_members_and_then_keeps_older_ones_out(cluster):
    services = cluster.nodes["n1"].services
    peers = services.cluster
    await restart(cluster, "n3", 5)
    await until(lambda: peers.is_up("n3") and peers.membership.wire_version("n3") == 5)
    with pytest.raises(NotSafe, match="upgrade n3 first: an ACL on an object needs wire version 6"):
        await services.upgrade.require(features.FILE_ACLS)
    with pytest.raises(NotSafe, match="a claim in a policy needs wire version 6"):
        await services.access_keys.store(AccessKey(id="home", policy=HOME_POLICY), "secret")
    no_sessions = document({"Effect": "Deny", "Action": "sts:AssumeRole", "Resource": "*"})
    with pytest.raises(NotSafe, match="the action sts:AssumeRole in a policy needs wire version 6"):
        await services.access_keys.store(AccessKey(id="app", policy=no_sessions), "secret")
    with pytest.raises(RequestInvalid, match="single sign-on needs wire version 6"):
        await services.provisioner.plan(Spec(roles={"home": RoleSpec()}), ROOT_KEY, prune=False)
    assert not peers.view.state.is_upgrade_final

    await restart(cluster, "n3", 6)
    await until(lambda: peers.is_up("n3") and peers.membership.wire_version("n3") == 6)
    await services.upgrade.require(features.FILE_ACLS)
    assert all(node.services.upgrade.is_enabled(features.FILE_ACLS) for node in cluster.nodes.values())

    with capture_logs() as logs:
        await restart(cluster, "n3", 5)
        await until(lambda: "upgrade n3: the cluster uses" in str(logs))
    await cluster.nodes["n2"].services.upgrade.require(features.SINGLE_SIGN_ON)


async def test_patterns_and_the_strict_audience_wait_for_wire_version_7_and_then_keep_older_nodes_out(cluster):
    services = cluster.nodes["n1"].services
    peers = services.cluster

    async def apply(spec):
        await services.provisioner.apply(await services.provisioner.plan(spec, ROOT_KEY, prune=False), [])

    await restart(cluster, "n3", 6)
    await until(lambda: peers.is_up("n3") and peers.membership.wire_version("n3") == 6)
    provider = ProviderSpec(issuer="http://127.0.0.1:1", client_id="c", strict_audience=False)
    await apply(Spec(providers={"default": provider}, roles={"pods": RoleSpec(like={})}))
    newer = (
        Spec(roles={"pods": RoleSpec(like={"sub": ("a*",)})}),
        Spec(providers={"default": ProviderSpec(strict_audience=True)}),
    )
    for spec in newer:
        with pytest.raises(RequestInvalid, match=r"upgrade n3 first: .* needs wire version 7"):
            await apply(spec)

    await restart(cluster, "n3", 7)
    await until(lambda: peers.is_up("n3") and peers.membership.wire_version("n3") == 7)
    for spec in newer:
        await apply(spec)
    with capture_logs() as logs:
        await restart(cluster, "n3", 6)
        await until(lambda: "which need wire version 7" in str(logs))


async def test_flag_of_wire_version_10_keeps_0_6_out_of_the_cluster_and_its_directories(cluster):
    services, feature = cluster.nodes["n1"].services, features.GatedFeature("a new setting", 10)
    peers = services.cluster
    await restart(cluster, "n3", 9)
    await until(lambda: peers.is_up("n3") and peers.membership.wire_version("n3") == 9)
    with pytest.raises(NotSafe, match="upgrade n3 first: a new setting needs wire version 10"):
        await services.upgrade.require(feature)

    await restart(cluster, "n3", 10)
    await until(lambda: peers.is_up("n3") and peers.membership.wire_version("n3") >= 10)
    await services.upgrade.require(feature)
    assert {json.loads((cluster.path / name / "dynafs.json").read_text())["format"] for name in cluster.nodes} == {8}
    with capture_logs() as logs:
        await restart(cluster, "n3", 9)
        await until(lambda: "which need wire version 10" in str(logs))


async def test_a_wildcard_in_a_rule_waits_for_members_that_would_send_nothing_for_it(cluster):
    services = cluster.nodes["n1"].services
    await services.targets.put("app", "http://127.0.0.1:1/hook")
    await restart(cluster, "n3", 6)
    await until(lambda: services.cluster.is_up("n3") and services.cluster.membership.wire_version("n3") == 6)

    def spec(suffix):
        return Spec({"demo": BucketSpec(notifications=(NotificationRule(target="app", suffix=suffix),))})

    await services.provisioner.plan(spec(r"\*.jpg"), ROOT_KEY, prune=False)
    with pytest.raises(RequestInvalid, match=r"upgrade n3 first: a \* in a filter"):
        await services.provisioner.plan(spec("*.jpg"), ROOT_KEY, prune=False)

    await restart(cluster, "n3", 7)
    await until(lambda: services.cluster.is_up("n3") and services.cluster.membership.wire_version("n3") == 7)
    await services.provisioner.apply(await services.provisioner.plan(spec("*.jpg"), ROOT_KEY, prune=False), [])
    with capture_logs() as logs:
        await restart(cluster, "n3", 6)
        await until(lambda: "which need wire version 7" in str(logs))
