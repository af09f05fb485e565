"""MinIO's admin API changes what keys may do, and shows it as its clients expect."""

import asyncio
import json
import os

import pytest

from dynafs.core.access.records import UserRecord
from dynafs.core.access.targets import Target
from dynafs.core.files.quota import Quota
from tests.support.native.access import lines_of
from tests.support.other_stores import installed_program
from tests.support.s3.minio_admin import Admin, policy, refused
from tests.support.s3.raw_requests import Raw
from tests.support.s3.servers import SECRET

pytestmark = pytest.mark.usefixtures("no_refusal_delay")
OTHER_SECRET = "another-secret-of-the-tests"
WRITE = {"Statement": {"Resource": "arn:aws:s3:::own/*", "Action": "s3:PutObject", "Effect": "Allow"}}
WRITE["Version"] = "2012-10-17"


async def test_a_user_gets_and_loses_permissions(root, can):
    await root.policy_add("write", policy=WRITE)
    assert json.dumps(await root.policy_info("write")) == json.dumps(WRITE)
    assert (await root.policy_list())["write"] == WRITE
    await root.group_add("team", ["alice"])
    assert (await root.attach_policy(["write"], group="team"))["policiesAttached"] == ["write"]
    assert await can("alice") == "rw"
    shown = (await root.user_list())["alice"]
    assert (shown["policyName"], shown["memberOf"], shown["status"]) == ("readonly", ["team"], "enabled")
    group = await root.group_info("team")
    assert (group["members"], group["policy"], await root.group_list()) == (["alice"], "write", ["team"])
    assert (await root.get_policy_entities([], [], []))["policyMappings"] == [
        {"policy": "readonly", "users": ["alice"], "groups": None},
        {"policy": "write", "users": None, "groups": ["team"]},
    ]
    for change, permissions in (
        (lambda: root.group_disable("team"), ""),
        (lambda: root.group_enable("team"), "rw"),
        (lambda: root.user_disable("alice"), ""),
        (lambda: root.user_enable("alice"), "rw"),
        (lambda: root.detach_policy(["readonly"], user="alice"), "w"),
        (lambda: root.group_remove("team", ["alice"]), ""),
        (lambda: root.policy_set("readonly,write", user="alice"), "rw"),
        (lambda: root.policy_set("write", user="alice"), "w"),
        (lambda: root.user_remove("alice"), ""),
    ):
        await change()
        assert await can("alice") == permissions
    await root.group_remove("team")
    await root.policy_remove("write")
    assert (await root.group_list(), "write" in await root.policy_list()) == ([], False)


async def test_user_whose_id_only_dynafs_accepts_gets_a_new_secret(server, root, can):
    await server.cluster.nodes["n1"].services.access_keys.store(
        UserRecord(id="YWI=", grants={"own": ("read",)}), SECRET
    )
    await root.user_add("YWI=", OTHER_SECRET)
    assert await can("YWI=", OTHER_SECRET) == "r"


async def test_errors_have_the_codes_that_clients_match(root):
    await root.group_add("team", ["alice"])
    await root.policy_add("write", policy=WRITE)
    await root.policy_set("write", group="team")
    taken_id_for_nobody = {"targetUser": "nobody", "accessKey": "alice"}
    for call, expected in (
        (root.user_info("nobody"), (404, "XMinioAdminNoSuchUser")),
        (root.user_remove("group:team"), (404, "XMinioAdminNoSuchUser")),
        (root.group_add("team", ["nobody"]), (404, "XMinioAdminNoSuchUser")),
        (root.group_info("none"), (404, "XMinioAdminNoSuchGroup")),
        (root.policy_info("none"), (404, "XMinioAdminNoSuchPolicy")),
        (root.get_service_account("alice"), (404, "XMinioInvalidIAMCredentials")),
        (root.attach_policy(["readonly"], user="alice"), (400, "XMinioAdminPolicyChangeAlreadyApplied")),
        (root.group_remove("team"), (400, "XMinioAdminGroupNotEmpty")),
        (root.policy_remove("write"), (400, "XMinioIAMPolicyInUse")),
        (root.policy_add("bad", policy=policy("s3:Nothing")), (400, "XMinioMalformedIAMPolicy")),
        (root.user_add("bob", "short"), (400, "XMinioAdminInvalidSecretKey")),
        (root.user_add("a=b", SECRET), (400, "XMinioAdminInvalidAccessKey")),
        (root.send_sealed("PUT", "add-service-account", taken_id_for_nobody), (404, "XMinioAdminNoSuchUser")),
        (root.send("PUT", "update-group-members", b"\xff"), (400, "XMinioAdminInvalidArgument")),
        (root.send("DELETE", "remove-user", accessKey=["alice", "bob"]), (400, "XMinioAdminInvalidArgument")),
        (root.bucket_quota_get("none"), (404, "NoSuchBucket")),
        (root.service_stop(), (501, "NotImplemented")),
    ):
        assert await refused(call) == expected


async def test_other_versions_and_routes_say_what_to_use(server):
    for path, status, advice in (("v4/info", 426, "/v3/"), ("v3/trace", 501, "dynafs trace")):
        answer = await Raw.of("GET", f"{server.url}/minio/admin/{path}").send(server.url)
        assert (answer.status, advice in json.loads(answer.body)["Message"]) == (status, True)


async def test_a_bucket_named_minio_takes_no_admin_call(server, root):
    s3 = server.connect("admin", SECRET)
    await s3.create_bucket(Bucket="minio")
    await root.policy_add("write", policy=WRITE)
    assert await root.policy_info("write") == WRITE
    assert "Contents" not in await s3.list_objects(Bucket="minio")


async def test_a_user_manages_her_secret_and_service_accounts(root, alice, can):
    await root.policy_set("readwrite", user="alice")
    await alice.add_service_account(access_key="app", secret_key=SECRET, name="the app", policy=WRITE)
    made = (await alice.add_service_account(expiration="2200-01-01T00:00:00Z"))["credentials"]
    assert (await can("app"), await can(made["accessKey"], made["secretKey"])) == ("w", "rw")
    listed = {one["accessKey"]: one["expiration"][:4] for one in (await alice.list_service_account(""))["accounts"]}
    assert listed == {"app": "1970", made["accessKey"]: "2200"}
    shown = await alice.get_service_account("app")
    assert (shown["parentUser"], shown["name"], json.loads(shown["policy"])) == ("alice", "the app", WRITE)
    assert "s3:*" in (await alice.get_service_account(made["accessKey"]))["policy"]

    await alice.update_service_account(access_key="app", status="off")
    await alice.update_service_account(access_key="app", name="still off")
    assert await can("app") == ""
    await alice.update_service_account(access_key="app", status="on", secret_key=OTHER_SECRET)
    assert (await can("app"), await can("app", OTHER_SECRET)) == ("", "w")
    await alice.update_service_account(access_key="app", policy={"Version": "", "Statement": None})
    assert await can("app", OTHER_SECRET) == "rw"
    await alice.delete_service_account("app")
    assert await can("app", OTHER_SECRET) == ""
    assert (await refused(alice.add_service_account(expiration="2020-01-01T00:00:00Z")))[0] == 400

    await alice.user_add("alice", OTHER_SECRET)
    assert (await can("alice"), await can("alice", OTHER_SECRET)) == ("", "rw")
    await root.user_remove("alice")
    assert await can(made["accessKey"], made["secretKey"]) == ""


async def test_a_service_account_has_no_accounts_and_leaves_no_group(root, alice):
    await alice.add_service_account(access_key="app", secret_key=SECRET)
    await root.group_add("team", ["alice"])
    assert (await root.list_service_account("app"))["accounts"] is None
    assert len((await root.list_service_account("alice"))["accounts"]) == 1
    assert await refused(root.group_remove("team", ["app"])) == (403, "XMinioIAMActionNotAllowed")
    await root.group_remove("team", ["alice"])


async def test_quotas_and_usage(server, root, alice):
    quotas = server.cluster.nodes["n1"].services.quotas
    await quotas.set("own", Quota(files_max=7))
    await root.bucket_quota_set("own", 1000)
    assert await quotas.find("own") == Quota(files_max=7, size_bytes_max=1000)
    assert (await root.bucket_quota_get("own"))["quota"] == 1000
    await root.bucket_quota_clear("own")
    assert await quotas.find("own") == Quota(files_max=7)

    assert (await root.get_data_usage_info())["bucketsUsageInfo"] == {"own": {"size": 4, "objectsCount": 1}}
    info = await root.info()
    assert (info["usage"], [one["state"] for one in info["servers"]]) == ({"size": 4}, ["online"])
    [bucket] = (await Admin(server.url, "tester").account_info())["Buckets"]
    assert (bucket["name"], bucket["size"], bucket["access"]) == ("own", 4, {"read": True, "write": True})
    await root.policy_set("", user="alice")
    assert (await alice.account_info())["Buckets"] == []


async def test_config_keeps_what_another_client_has_just_set(server, root, monkeypatch):
    targets = server.cluster.nodes["n1"].services.targets
    update = targets.update

    async def update_after_rival(*arguments):
        await update("app", lambda _: Target("app", "http://127.0.0.1:9/theirs", "their-token"))
        await update(*arguments)

    await root.config_set("notify_webhook:app", {"endpoint": "http://127.0.0.1:9/old"})
    monkeypatch.setattr(targets, "update", update_after_rival)
    for values, secret in ({"queue_limit": "5"}, "their-token"), ({"auth_token": "our-token"}, "our-token"):
        await root.config_set("notify_webhook:app", values)
        target = await targets.show("app")
        assert (target.url, target.secret) == ("http://127.0.0.1:9/theirs", secret)


async def test_config_sets_webhooks_and_accepts_only_what_holds(server, root):
    targets = server.cluster.nodes["n1"].services.targets
    hook = {"endpoint": '"http://127.0.0.1:9/a?b=c"', "auth_token": "Basic abc==", "queue_dir": "/events"}
    await root.config_set("notify_webhook:app", hook)
    await root.config_set("notify_webhook:app", {"queue_limit": "5"})
    target = await targets.show("app")
    assert (target.url, target.secret) == ("http://127.0.0.1:9/a?b=c", "Basic abc==")
    assert (
        await root.config_get("notify_webhook")
        == f"notify_webhook:app endpoint={target.url} queue_limit=5 queue_dir=/events\n"
    )
    for key, values in (("compression", {"enable": "on"}), ("region", {"name": "eu"}), ("api", {"requests_max": "0"})):
        await root.config_set(key, values)
    for key, values in (
        ("compression", {"enable": "off"}),
        ("api", {"cors_allow_origin": "https://app.example.com"}),
        ("notify_kafka", {"brokers": "x"}),
        ("notify_webhook:tls", {"endpoint": "http://127.0.0.1:9", "client_key": "key.pem"}),
        ("notify_webhook:half endpoint=http://127.0.0.1:9\napi", {"root_access": "off"}),
    ):
        assert (await refused(root.config_set(key, values)))[0] == 400
    await root.config_set("notify_webhook", {"endpoint": "http://127.0.0.1:9"})
    assert list(await targets.all()) == ["_", "app"]
    await root.config_set("notify_webhook", {"enable": "off"})
    await root.config_reset("notify_webhook", "app")
    assert await targets.all() == {}


async def test_the_audit_log_has_subjects_and_no_secrets(server, root, alice):
    await root.policy_add("wide", policy=policy("s3:GetObject", "s3:ForceDeleteBucket"))
    await root.group_add("team", ["alice"])
    await root.attach_policy(["wide"], group="team")
    made = (await alice.add_service_account())["credentials"]
    await alice.update_service_account(access_key=made["accessKey"], secret_key=OTHER_SECRET)
    await root.config_set("notify_webhook:app", {"endpoint": f"http://127.0.0.1:9/{SECRET}", "auth_token": SECRET})
    lines = await lines_of(server.cluster)
    details = {one["operation"].removeprefix("minio-admin:"): one.get("details") for one in lines}
    assert details["add-user"] == {"accessKey": "alice", "status": "enabled"}
    assert "s3:ForceDeleteBucket" in details["add-canned-policy"]["narrowed"][0]
    assert details["update-group-members"] == {"group": "team", "members": ["alice"], "isRemove": False}
    assert details["idp/builtin/policy/attach"] == {"group": "team", "policies": ["wide"]}
    assert details["add-service-account"] == {"parent": "alice", "accessKey": made["accessKey"]}
    assert details["update-service-account"] == {"accessKey": made["accessKey"], "hasNewSecret": True}
    assert details["set-config-kv"]["subsystems"] == ["notify_webhook:app"]
    assert not [one for one in (SECRET, OTHER_SECRET, made["secretKey"]) if one in json.dumps(lines)]


async def test_a_start_script_with_the_real_mc(server, can, tmp_path):
    program = installed_program("mc") or pytest.skip("mc is not installed; see testing.md")
    address = server.url.removeprefix("http://")
    aliases = {"MC_HOST_root": f"http://admin:{SECRET}@{address}", "MC_HOST_bob": f"http://bob:{SECRET}@{address}"}
    environment = {"PATH": os.environ["PATH"], "HOME": str(tmp_path), **aliases}

    async def mc(words):
        process = await asyncio.create_subprocess_exec(
            program, "--json", *words.split(), env=environment, stdout=asyncio.subprocess.PIPE
        )
        output, _ = await process.communicate()
        assert process.returncode == 0, output
        return json.loads(output) if output else None

    await mc(f"admin user add root bob {SECRET}")
    for _ in range(2):
        await mc("admin policy attach root readwrite --user bob")
    await mc(f"admin accesskey create bob --access-key app --secret-key {SECRET}")
    assert await can("app") == "rw"
    assert [one["accessKey"] for one in (await mc("admin accesskey ls bob"))["svcaccs"]] == ["app"]
    assert (await mc("admin accesskey info bob app"))["parentUser"] == "bob"
    assert (await mc("admin policy info root readonly"))["policyInfo"]["PolicyName"] == "readonly"
    await mc("admin config set root notify_webhook:app endpoint=http://127.0.0.1:9")
    # Only the exit code counts: on a busy machine, mc may exit before it prints this result, also with MinIO.
    await mc("admin service restart root")
    await mc("event add root/own arn:minio:sqs::app:webhook")
    assert (await mc("admin info root"))["info"]["objects"] == {"count": 1}
