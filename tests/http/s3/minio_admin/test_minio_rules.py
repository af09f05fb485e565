"""Requests under a policy with MinIO's meaning. The expected answers are those of MinIO's release 2025-01-20."""

import json
from types import SimpleNamespace

import pytest
from botocore import UNSIGNED
from botocore.exceptions import ClientError

from dynafs.core.access import Action
from dynafs.core.access.key import MINIO_ROLE_NAME, ROOT_KEY
from dynafs.core.access.minio.marks import Mark
from dynafs.core.access.policy.parser import session_policy
from dynafs.core.access.records import RoleRecord
from dynafs.core.access.session import Terms
from dynafs.core.access.teams.effective import own_key
from dynafs.core.wire.features import FinishedUpgrade
from dynafs.errors import NotSafe
from dynafs.objects.teams.accounts import AccountTerms
from tests.support.contract.sessions import assume, boto
from tests.support.policy_documents import ARN, document, statement
from tests.support.s3.minio_admin import ROOT
from tests.support.s3.servers import SECRET

BUCKETS = ["jobs", "own", "web-logs"]


def rule(effect, actions, resource, field="Resource", **others):
    return {"Effect": effect, "Action": [f"s3:{one}" for one in actions.split()], field: [ARN + resource], **others}


EVERYTHING = rule("Allow", "*", "*")


async def status(call):
    try:
        await call
    except ClientError as error:
        return error.response["ResponseMetadata"]["HTTPStatusCode"]
    return 200


async def names(s3):
    """Return the buckets that ListBuckets shows, or None if it is refused."""
    try:
        return [one["Name"] for one in (await s3.list_buckets())["Buckets"]]
    except ClientError:
        return None


@pytest.fixture
async def given(server, root):
    """Return a function that gives alice one policy, and returns her client."""
    operator = server.connect(ROOT.id, SECRET)
    await operator.create_bucket(Bucket="web-logs")
    await operator.create_bucket(Bucket="jobs", ObjectLockEnabledForBucket=True)
    for bucket, key in (("web-logs", "k"), ("jobs", "build-logs")):
        await operator.put_object(Bucket=bucket, Key=key, Body=b"x")
    teams = server.cluster.nodes["n1"].services.teams
    s3 = server.connect("alice", SECRET)

    async def given(*statements, from_minio=True):
        await teams.put_policy("p", document(*statements), from_minio=from_minio)
        await teams.change_policies("alice", attach=["p"], detaches_others=True)
        return s3

    return given


async def reach(s3):
    """Return which of the bucket `web-logs`, its object, and the object `jobs/build-logs` a client reaches."""
    calls = {
        "b": s3.list_objects_v2(Bucket="web-logs"),
        "o": s3.head_object(Bucket="web-logs", Key="k"),
        "j": s3.head_object(Bucket="jobs", Key="build-logs"),
    }
    return "".join([letter for letter, call in calls.items() if await status(call) == 200])


async def test_resource_is_matched_against_a_buckets_name_and_a_slash(given):
    matches = {
        "*-logs": "j",
        "*-logs/*": "bo",
        "*-logs/": "b",
        "*s*/*": "boj",
        "*/*": "boj",
        "*/": "b",
        "w*s": "",
        "web-logs": "b",
        "web-*": "bo",
        "web-log?": "",
        "web-logs?": "b",
        "web-log?/*": "bo",
        "web-logs/?*": "o",
    }
    for resource, matched in matches.items():
        others = "".join(one for one in "boj" if one not in matched)
        assert await reach(await given(rule("Allow", "*", resource))) == matched, resource
        assert await reach(await given(EVERYTHING, rule("Deny", "*", resource))) == others, resource
        assert await reach(await given(rule("Allow", "*", resource, "NotResource"))) == others, resource
        assert await reach(await given(EVERYTHING, rule("Deny", "*", resource, "NotResource"))) == matched, resource
    assert await reach(await given(rule("Allow", "*", "*-logs"), from_minio=False)) == "bj"


async def test_list_of_buckets_has_all_or_those_that_may_be_listed_or_located(given, root):
    not_all = rule("Deny", "ListAllMyBuckets", "*")
    in_folder = {"StringLike": {"s3:prefix": "dir/*"}}
    for statements, expected in (
        ([rule("Allow", "*", "?*/*"), rule("Deny", "*", "jobs")], ["own", "web-logs"]),
        ([EVERYTHING, rule("Deny", "*", "jobs")], BUCKETS),
        ([EVERYTHING, not_all], BUCKETS),
        ([EVERYTHING, not_all, rule("Deny", "ListBucket", "jobs")], BUCKETS),
        ([EVERYTHING, not_all, rule("Deny", "ListBucket GetBucketLocation", "jobs")], ["own", "web-logs"]),
        ([EVERYTHING, rule("Deny", "ListAllMyBuckets ListBucket GetBucketLocation", "*")], None),
        ([rule("Allow", "ListAllMyBuckets", "*/*")], BUCKETS),
        ([rule("Allow", "ListBucket", "own"), rule("Allow", "ListBucket", "jobs", Condition=in_folder)], ["own"]),
        ([rule("Allow", "GetObject", "*")], None),
    ):
        assert await names(await given(*statements)) == expected, json.dumps(statements)
    assert await names(await given(EVERYTHING, not_all, from_minio=False)) is None
    s3 = await given(EVERYTHING)
    await root.policy_unset("p", user="alice")
    assert await names(s3) is None


async def extras(s3):
    """Return the statuses of a read of a missing name, and of uploads with a tag and with a legal hold."""
    at = {"Bucket": "jobs", "Key": "new", "Body": b"x"}
    return [
        await status(s3.get_object(Bucket="jobs", Key="missing")),
        await status(s3.put_object(**at, Tagging="a=b")),
        await status(s3.put_object(**at, ObjectLockLegalHoldStatus="OFF")),
    ]


async def test_reading_tells_what_is_missing_and_an_upload_includes_its_tags_and_hold(given):
    both = rule("Allow", "GetObject PutObject", "jobs/*")
    assert await extras(await given(both, from_minio=False)) == [403, 403, 403]
    assert await extras(await given(rule("Allow", "ListBucket PutObjectTagging", "jobs/*"))) == [403, 403, 403]
    s3 = await given(both, rule("Deny", "ListBucket PutObjectTagging PutObjectLegalHold", "*"))
    assert await extras(s3) == [404, 200, 200]
    s3 = await given(both)
    assert await extras(s3) == [404, 200, 200]
    assert await status(s3.put_object_tagging(Bucket="jobs", Key="new", Tagging={"TagSet": []})) == 403
    assert await status(s3.put_object_legal_hold(Bucket="jobs", Key="new", LegalHold={"Status": "ON"})) == 403


async def test_deny_under_amazons_rules_still_stops_the_tags_of_an_upload(server, given):
    s3 = await given(EVERYTHING)
    denial = document(rule("Deny", "PutObjectTagging PutObjectLegalHold", "jobs/*"))
    await server.cluster.nodes["n1"].services.access_keys.update("alice", lambda key: key.with_policy(denial))
    assert await extras(s3) == [404, 403, 403]


@pytest.mark.usefixtures("given")
@pytest.mark.parametrize(("rules", "expected"), [("minio", [404, 200, 200]), ("amazon", [403, 403, 403])])
async def test_strangers_get_the_same_in_an_imported_bucket(server, rules, expected):
    text = document(statement(action=["s3:GetObject", "s3:PutObject"], resource="jobs/???*"))
    await server.cluster.nodes["n1"].services.bucket_policies.replace("jobs", text, mark=Mark(rules))
    assert await extras(server.connect("", "", signature_version=UNSIGNED)) == expected


@pytest.mark.parametrize(("actions", "expected"), [("GetObject", 403), ("GetObject ListBucket", 404)])
async def test_account_with_minios_meaning_learns_no_more_names_than_its_parent(server, given, actions, expected):
    """Otherwise it could tell a missing object from one that a Deny on its tag hides."""
    hidden = rule("Deny", "GetObject", "jobs/*", Condition={"StringEquals": {"s3:ExistingObjectTag/a": "b"}})
    parent = await given(rule("Allow", actions, "jobs*"), hidden, from_minio=False)
    terms = AccountTerms(secret=SECRET, policy=document(rule("Allow", "GetObject", "*")), from_minio=True)
    await server.cluster.nodes["n1"].services.accounts.create(ROOT_KEY, "alice", terms, "robot")
    for s3 in (parent, server.connect("robot", SECRET)):
        assert await status(s3.get_object(Bucket="jobs", Key="missing")) == expected


async def session(server, *statements, parent="alice"):
    """Return the client of a new session with a policy."""
    user = SimpleNamespace(key_id=parent, secret=SECRET)
    found = await assume(SimpleNamespace(s3_url=server.url), user, document(*statements))
    s3 = server.connect(found.key_id, found.secret)
    s3.boto.close()
    s3.boto = boto("s3", server.url, *found)
    return s3


async def reads_versions(server, parent="alice"):
    """Return whether a session whose policy denies s3:GetObject reads a version by its id."""
    version = await server.connect(ROOT.id, SECRET).put_object(Bucket="jobs", Key="k", Body=b"x")
    s3 = await session(server, EVERYTHING, rule("Deny", "GetObject", "jobs/*"), parent=parent)
    return await status(s3.head_object(Bucket="jobs", Key="k", VersionId=version["VersionId"])) == 200


async def test_session_follows_the_rules_of_its_parent(server, given):
    await given(EVERYTHING, from_minio=False)
    assert await reads_versions(server)
    earlier = await session(server, rule("Allow", "*", "web-logs/*"))
    assert await status(session(server, rule("Allow", "HeadBucket", "jobs"))) == 400
    await given(EVERYTHING)
    assert not await reads_versions(server)
    assert await reach(earlier) == "o"
    s3 = await session(
        server, rule("Allow", "* HeadBucket", "web-logs/*", Principal="*"), rule("Deny", "HeadBucket", "*")
    )
    assert (await reach(s3), await names(s3)) == ("bo", ["web-logs"])
    assert await extras(await session(server, rule("Allow", "GetObject PutObject", "*"))) == [404, 200, 200]
    assert await reach(await session(server)) == ""
    assert await reach(await session(server, {"Effect": "Allow", "Action": "s3:*"})) == ""
    assert await status(session(server, rule("Allow", "GetObjectAcl", "*"))) == 400


@pytest.mark.parametrize("rules", ["amazon", "minio"])
async def test_sessions_of_the_first_key_follow_a_setting(start_s3, rules):
    server = await start_s3(root_policy_rules=rules)
    await server.cluster.nodes["n1"].services.access_keys.store(ROOT, SECRET)
    other = await server.client("other", rights={"*": ("admin",)})
    await other.create_bucket(Bucket="jobs", ObjectLockEnabledForBucket=True)
    assert (await reads_versions(server, ROOT.id), await reads_versions(server, "other")) == (rules == "amazon", True)


@pytest.mark.parametrize(("name", "reads"), [("staff", True), (f"{MINIO_ROLE_NAME}staff", False)])
async def test_session_of_an_imported_role_follows_minio(server, name, reads):
    services = server.cluster.nodes["n1"].services
    role = own_key(RoleRecord(id="staff", name=name, policy=document(EVERYTHING)))
    policy = document(EVERYTHING, rule("Deny", "GetObject", "own/*"))
    terms = Terms(expires_unix_ms=services.clock.wall_ms() + 900_000, policy=policy, subject="provider:ann")
    key = services.sessions.issue([role], terms).key
    assert (await services.authorizer.decide(key, Action.GET_VERSION, "own", "k")).is_allowed == reads


async def test_during_an_upgrade_a_session_needs_no_field_that_older_nodes_ignore(server, given, monkeypatch):
    await given(EVERYTHING)
    monkeypatch.setattr(FinishedUpgrade, "is_enabled", lambda *_: False)
    monkeypatch.setattr("dynafs.core.access.session.stored_user_policy", session_policy)
    assert not await reads_versions(server)
    assert await reach(await session(server, rule("Allow", "*", "*-logs/*"))) == "bo"
    assert await reach(await session(server)) == ""


#: As Terraform's provider for MinIO writes it.
PUBLIC = statement(
    action=["s3:GetObject", "s3:HeadBucket", "s3:ListAllMyBuckets", "s3:ListBucket"],
    Resource=[f"{ARN}own", f"{ARN}own/*"],
    Principal={"AWS": ["*"]},
)


async def test_new_bucket_takes_minios_idle_actions_in_an_allow_and_keeps_amazons_rules(server):
    owner, stranger = server.connect(ROOT.id, SECRET), server.connect("", "", signature_version=UNSIGNED)
    await owner.put_bucket_policy(Bucket="own", Policy=document(PUBLIC))
    assert (await owner.get_bucket_policy(Bucket="own"))["Policy"] == document(PUBLIC)
    calls = stranger.get_object(Bucket="own", Key="k"), stranger.list_object_versions(Bucket="own")
    assert ([await status(one) for one in calls], await names(stranger)) == ([200, 403], None)
    for refused in (PUBLIC | {"Effect": "Deny"}, PUBLIC | {"Action": "s3:HeadBuckets"}):
        assert await status(owner.put_bucket_policy(Bucket="own", Policy=document(refused))) == 400


async def test_idle_actions_wait_for_the_end_of_an_upgrade(server, monkeypatch):
    """An older node would take such a policy for one that denies everything."""
    services = server.cluster.nodes["n1"].services
    monkeypatch.setattr(FinishedUpgrade, "is_enabled", lambda *_: False)
    monkeypatch.setattr(services.cluster.membership, "wire_version", lambda _: 13)
    await services.bucket_policies.replace("own", document(statement(resource="own/*")))
    with pytest.raises(NotSafe, match="upgrade"):
        await services.bucket_policies.replace("own", document(PUBLIC))


async def test_acl_of_a_stored_object_is_set_by_whoever_may_set_its_buckets_policy(server, given):
    await server.cluster.nodes["n1"].services.file_acls.set("web-logs", "on")
    at = {"Bucket": "web-logs", "Key": "k"}
    in_folder = rule("Allow", "*", "web-logs/k*")
    for statements, expected in (
        ([in_folder], 403),
        ([EVERYTHING, rule("Deny", "PutBucketPolicy", "web-logs")], 403),
        ([rule("Allow", "PutBucketPolicy", "jobs")], 403),
        ([rule("Allow", "PutBucketPolicy", "web-logs")], 200),
        ([rule("Allow", "*", "*-logs/*"), rule("Deny", "Put*", "web-logs/k*")], 200),
        ([EVERYTHING, {"Effect": "Deny", "NotAction": "s3:PutBucketPolicy", "Resource": f"{ARN}*"}], 200),
    ):
        s3 = await given(*statements)
        for version in ({}, {"VersionId": "null"}):
            assert await status(s3.put_object_acl(**at, **version, ACL="private")) == expected, json.dumps(statements)
    s3 = await given(in_folder)
    assert await status(s3.put_object(**at, ACL="public-read")) == 200
    assert await status(server.connect("", "", signature_version=UNSIGNED).get_object(**at)) == 200
    assert await status((await given(rule("Allow", "PutObject", "*"))).put_object(**at, ACL="public-read")) == 403
    assert await status((await given(in_folder, from_minio=False)).put_object_acl(**at, ACL="private")) == 200


async def test_deny_in_a_folder_keeps_a_grant_from_publishing_its_objects(server, given):
    services = server.cluster.nodes["n1"].services
    await services.file_acls.set("web-logs", "on")
    await services.access_keys.update("alice", lambda key: key.with_grant("web-logs", ("read", "write")))
    for folder, expected in (("k*", 403), ("other/*", 200)):
        s3 = await given(rule("Deny", "Put*", f"web-logs/{folder}"))
        for version in ({}, {"VersionId": "null"}):
            assert await status(s3.put_object_acl(Bucket="web-logs", Key="k", **version, ACL="public-read")) == expected


async def test_acl_of_an_object_is_shown_only_to_its_readers(given):
    in_folder = rule("Allow", "Get*", "web-logs/k*")
    for statements, expected in (
        ([in_folder], 200),
        ([in_folder, rule("Deny", "GetObject", "*")], 403),
        ([rule("Allow", "GetObjectA*", "web-logs/k*")], 403),
    ):
        s3 = await given(*statements)
        for version in ({}, {"VersionId": "null"}):
            assert await status(s3.get_object_acl(Bucket="web-logs", Key="k", **version)) == expected


async def test_omitted_prefix_and_empty_delimiter_escape_no_condition(given):
    def listing(effect, operator, key, *values):
        return rule(effect, "ListBucket", "jobs", Condition={operator: {f"s3:{key}": list(values)}})

    async def answers(*statements, name="Prefix", from_minio=True):
        """Return the statuses of listings that omit a parameter, send it empty, and send `a/`."""
        s3 = await given(*statements, from_minio=from_minio)
        sent = ({}, {name: ""}, {name: "a/"})
        return [await status(s3.list_objects_v2(Bucket="jobs", **one)) for one in sent]

    in_root = listing("Allow", "StringLike", "prefix", "", "a/*")
    assert await answers(in_root) == [403, 200, 200]
    assert await names(await given(in_root)) == ["jobs"]
    assert await answers(in_root, from_minio=False) == [200, 200, 200]
    assert await answers(EVERYTHING, listing("Deny", "StringNotLike", "prefix", "", "a/*")) == [403, 200, 200]
    assert await answers(EVERYTHING, listing("Deny", "StringLike", "prefix", "a/*")) == [200, 200, 403]
    # MinIO allows the first of these, although it lists the same as the second.
    assert await answers(EVERYTHING, listing("Deny", "StringEquals", "prefix", "")) == [403, 403, 200]
    not_recursive = listing("Deny", "StringEquals", "delimiter", "")
    assert await answers(EVERYTHING, not_recursive, name="Delimiter") == [200, 403, 200]


async def test_deny_of_deleting_versions_covers_the_null_version_of_an_unversioned_bucket(given):
    at = {"Bucket": "web-logs", "Key": "k"}
    s3 = await given(EVERYTHING, rule("Deny", "DeleteObjectVersion", "web-logs/*"))
    many = await s3.delete_objects(Bucket="web-logs", Delete={"Objects": [{"Key": "k", "VersionId": "null"}]})
    assert [one["Code"] for one in many.get("Errors", [])] == ["AccessDenied"]
    assert [await status(s3.delete_object(**at, **one)) for one in ({"VersionId": "null"}, {})] == [403, 200]
    s3 = await given(rule("Allow", "DeleteObject", "web-logs/*"))
    assert await status(s3.delete_object(**at, VersionId="null")) == 200
