"""Folder grants, policies and `dynafs key check`, from commands and from `dynafs apply`."""

import json
import re
import shlex
from pathlib import Path

import pytest

from dynafs.api.keys import KeyGrant
from dynafs.api.policies import PathAccess
from dynafs.api.policy_problems import problems_of
from dynafs.errors import ServerRefused
from tests.support.cli.in_process import dynafs
from tests.support.cli.specs import PAGE, SECRET, TOKEN, connect, operator, store, workplace
from tests.support.s3.servers import S3Client

__all__ = ["operator", "store", "workplace"]

GUIDE = (PAGE.parents[1] / "rights.md").read_text()
OFFICE_ONLY = """\
{
  "Version": "2012-10-17",
  "Statement": [{
    "Sid": "OfficeOnly",
    "Effect": "Deny",
    "Principal": "*",
    "Action": "s3:GetObject*",
    "Resource": "arn:aws:s3:::team/shared/*",
    "Condition": {"NotIpAddress": {"aws:SourceIp": "10.0.0.0/8"}}
  }]
}
"""


def policy(effect="Allow", action="s3:GetObject", resource="team/*", **more):
    statement = {"Effect": effect, "Action": action, "Resource": f"arn:aws:s3:::{resource}", **more}
    return json.dumps({"Version": "2012-10-17", "Statement": statement}, ensure_ascii=False)


async def status_of(request):
    try:
        await request
    except ServerRefused as error:
        return error.status
    return 200


async def test_the_guide_works_as_written(store, operator):
    Path("team.json").write_text(OFFICE_ONLY)
    commands = "".join(re.findall(r"```sh\n(.*?)```", GUIDE, re.DOTALL)).splitlines()
    commands += ["dynafs policy validate team team.json", "dynafs policy set team team.json", "dynafs policy show team"]
    for words in (shlex.split(line)[1:] for line in commands):
        code, out, err = await dynafs(
            *words, *([] if "validate" in words else ["--token", TOKEN]), url=store.nodes.url()
        )
        assert code == 0, err
    assert out == OFFICE_ONLY
    for example in GUIDE.split("```console\n")[1].split("```")[0].split("$ dynafs ")[1:]:
        command, _, shown = example.partition("\n")
        assert await store.run(*command.split(), code=shown.startswith("no")) == shown
    outside = await store.run("key", "check", "alice", "s3:GetObject", "team/shared/a", "--address=192.0.2.1", code=1)
    assert outside.startswith("no\ns3:GetObject: Statement[0] ('OfficeOnly') of the bucket's policy denies it\n  {")
    assert "without aws:sourceip" in await store.run("key", "check", "alice", "get", "team/shared/a", code=1)
    assert "with a slash" in await store.run("key", "check", "alice", "read", "team/alice", code=1)
    assert "nobody" in await store.run("key", "check", "nobody", "get", "team/a", code=2)
    refusal = await store.run("key", "deny", "alice", "team/alice/old", "get", code=1)
    assert "still has read,write in team/alice/" in refusal
    assert "literally" in await store.run("key", "allow", "alice", "team/*", "get")
    await store.run("policy", "remove", "team")
    assert await operator.bucket_policy("team") == ""
    await operator.delete_bucket("team")
    assert (await operator.key("anonymous")).grants == {}


async def test_a_check_agrees_with_real_requests(store, operator):
    paths = ["a/x", "ab/x", "a/secret", "*/x", "public/x", "report.pdf"]
    for path in paths:
        await operator.put("team", path, b"x")
    grants = {"team/a": ["read", "write"], "team/*": ["get"]}
    made = await operator.make_key("", grants=grants, policy=policy(resource="team/*.pdf"))
    await operator.allow_key("anonymous", KeyGrant(("get",), "team/public"))
    await operator.set_bucket_policy("team", json.loads(policy("Deny", "s3:*", "team/a/secret", Principal="*")))
    for key_id, token, readable, folders in (
        (made.key.id, f"{made.key.id}.{made.secret}", {"a/x", "*/x", "public/x", "report.pdf"}, ["a/"]),
        ("anonymous", "", {"public/x"}, []),
        ("token", TOKEN, set(paths) - {"a/secret"}, [""]),
    ):
        async with connect(store, token) as client:
            for path in paths:
                access = await client.access_at("team", path)
                assert (access.folders, "s3:GetObject" in access.actions) == (folders, path in readable)
                for right, request in ("read", client.get("team", path)), ("write", client.put("team", path, b"y")):
                    answer = await operator.check_key(key_id, right, "team", path)
                    assert answer.is_allowed == (await status_of(request) == 200), (key_id, right, path)
            for prefix in ("", "a", "a/", "ab/"):
                status = await status_of(client.json("GET", "/v1/files/team", dict, query={"prefix": prefix}))
                assert (await operator.check_key(key_id, "list", "team", prefix)).is_allowed == (status == 200)
    assert not (await operator.check_key(made.key.id, "get", "team")).is_allowed
    await operator.expire_key(made.key.id, 1)
    [decision] = (await operator.check_key(made.key.id, "get", "team", "a/x")).decisions
    assert (decision.is_allowed, decision.reason) == (False, "the key has expired")


async def test_a_check_takes_conditions_and_refuses_unclear_questions(store, operator):
    await operator.make_bucket("team")
    condition = {"Bool": {"aws:SecureTransport": "true"}, "DateLessThan": {"aws:CurrentTime": "2100-01-01"}}
    await operator.make_key("", key_id="alice", policy=policy(Condition=condition), rights=["inspect"])
    await store.run("key", "check", "alice", "S3:getobject", "team/a", "--tls")
    await store.run(
        "key", "check", "alice", "get", "team/a", "--tls", "--context", "aws:CurrentTime=2101-01-01", code=1
    )
    assert not (await operator.check_key("alice", "GetObject", "team", "a")).is_allowed
    assert (await operator.check_key("alice", "inspect")).is_allowed
    assert (await operator.check_key("token", "admin", "team")).is_allowed
    assert (await operator.check_key("token", "create", "later")).is_allowed
    for question, context, cause in (
        (("s3:GetObjekt", "team", "a"), {}, "s3:GetObject"),
        (("read",), {}, "name a bucket"),
        (("get", "team", "a"), {"aws:SourceIp": "office"}, "office"),
        (("get", "team", "a"), {"aws:Weather": "fine"}, "aws:Weather"),
        (("get", "team", "a"), {"aws:username": "bob"}, "aws:username"),
    ):
        with pytest.raises(ServerRefused, match=cause):
            await operator.check_key("alice", *question, context=context)


async def test_other_changes_of_a_key_keep_its_policy(store, operator):
    await operator.make_key("", key_id="alice")
    Path("alice.json").write_text(text := policy(resource="team/größe\u202e"))
    await store.run("key", "policy", "set", "alice", "alice.json")
    await operator.allow_key("alice", KeyGrant(("read", "write"), "team"))
    await operator.deny_key("alice", KeyGrant(("read",), "team"))
    await operator.expire_key("alice", 1)
    await store.apply('[keys.alice]\nsecret_env = "WEBSITE_SECRET"\ngrants = {}')
    assert (await operator.reissue_key("alice", SECRET)).key.policy == text
    assert json.loads(await store.run("key", "policy", "show", "alice")) == json.loads(text)
    await store.run("key", "policy", "remove", "alice")
    assert await operator.key_policy("alice") == ""


async def test_an_editor_overwrites_only_the_policy_that_it_has_seen(operator):
    await operator.make_bucket("team")
    await operator.make_key("", key_id="alice")
    for target, text in ("/v1/buckets/team/policy", OFFICE_ONLY), ("/v1/keys/alice/policy", policy()):
        async with operator.request("GET", target) as response:
            seen = {"If-Match": response.headers["ETag"]}
        for sent, status in ("", 400), ("{", 400), (text, 200), (text + " ", 412):
            body = json.dumps({"policy": sent}).encode()
            assert await status_of(operator.json("PUT", target, dict, data=body, headers=seen)) == status
        assert await status_of(operator.json("DELETE", target, dict, headers=seen)) == 412
        assert await operator.json("GET", target, dict) == {"policy": text}
    for old, new, line in ("GetObject", "Fly", 7), ("10.0.0.0/8", "x", 9), ('"Deny",', '"Deny"', 6), ("team", "b", 8):
        [problem] = await operator.validate_policy(OFFICE_ONLY.replace(old, new), "team")
        assert problem.line == line
    with pytest.raises(ServerRefused) as refusal:
        await operator.set_key_policy("alice", OFFICE_ONLY.replace('"*"', '"bob"'))
    assert [(one["line"], one["column"]) for one in refusal.value.evidence["problems"]] == [(6, 5)]


@pytest.mark.parametrize(
    ("data", "said"),
    [
        (OFFICE_ONLY.replace("\n", "\r\n").encode("utf-8-sig"), "valid\n"),
        (json.dumps({"Policy": OFFICE_ONLY}).encode("utf-16"), "valid\n"),
        (f'{{"PolicyName": "a", "Policy": {OFFICE_ONLY}}}'.encode(), "valid\n"),
        (OFFICE_ONLY.replace("Deny", "Maybe").encode(), "error: standard input:5:5: Statement[0].Effect: "),
        (OFFICE_ONLY.replace("shared", "größe").encode("latin-1"), "error: standard input: not UTF-8"),
        (b"", "error: standard input:1:1: "),
    ],
    ids=["windows", "aws", "mc", "invalid", "latin-1", "empty"],
)
async def test_policy_files_as_they_are_saved(data, said):
    code, out, err = await dynafs("policy", "validate", "team", "-", data=data)
    assert (out + err).startswith(said)
    assert code == (0 if said == "valid\n" else 2)


@pytest.mark.parametrize(
    ("text", "cause"),
    [(" ", "empty"), ("[1,\n]", "trailing comma"), ("// mine\n{}", "comments"), ("{“a”: 1}", "straight")],
)
def test_a_syntax_error_names_its_cause(text, cause):
    assert cause in problems_of(text, None)[0].message


async def test_apply_and_export_carry_policies_and_folders(store, operator):
    Path("team.json").write_text(OFFICE_ONLY)
    spec = "[buckets.team]" + PAGE.read_text().split("```toml\n[buckets.team]")[1].split("```")[0]
    spec += 'secret_env = "WEBSITE_SECRET"\nusername = "alice-smith"\ngrants = { "team/a*" = ["read"] }\n'
    spec += '[keys.anonymous]\ngrants = { "team/press" = ["get"] }\n'
    assert "store.toml:5: keys.alice.policy.Statement[0]" in await store.apply(spec.replace("Allow", "Maybe"), code=1)
    assert '+ buckets.team.policy.Statement[] = { Sid = "OfficeOnly"' in await store.apply(spec)
    assert await operator.bucket_policy("team") == OFFICE_ONLY
    before, exported = await operator.export_spec(), await store.run("export")
    assert (before.access_keys["alice"].username, OFFICE_ONLY in exported) == ("alice-smith", True)
    Path("team.json").write_text(json.dumps(json.loads(OFFICE_ONLY), sort_keys=True))
    assert await store.apply(spec.replace('": ', '":')) == "no changes\n"
    await store.apply("[buckets.team]\n[keys.alice]", "--prune", "--yes")
    assert await operator.bucket_policy("team") == await operator.key_policy("alice") == ""
    await store.apply(exported)
    assert await operator.export_spec() == before


async def test_an_export_with_a_public_policy_and_a_block_applies_elsewhere(store, operator):
    public = f"[buckets.team]\npolicy = '{policy(Principal='*')}'\n"
    await store.apply(public + 'public_access_block = ["BlockPublicPolicy"]')
    other = public.replace("team/*", "team/a")
    assert "BlockPublicPolicy" in await store.apply(other, "--dry-run", code=1)
    await store.apply(other + "public_access_block = []")
    assert "team/a" in await operator.bucket_policy("team")


async def test_an_ignored_acl_does_not_return_after_apply_has_lifted_its_block(store, operator):
    await store.apply('[buckets.team]\n[keys.alice]\nsecret_env = "WEBSITE_SECRET"\ngrants = { team = ["admin"] }')
    s3 = S3Client(f"http://{store.s3}", "alice", SECRET)
    await s3.put_bucket_acl(Bucket="team", ACL="public-read")
    await s3.put_public_access_block(Bucket="team", PublicAccessBlockConfiguration={"IgnorePublicAcls": True})
    await store.apply("[buckets.team]\npublic = []\npublic_access_block = []")
    await s3.delete_public_access_block(Bucket="team")
    await s3.close()
    assert (await operator.key("anonymous")).grants == {}


async def test_a_caller_learns_its_access_under_the_conditions_of_its_request(store, operator):
    home = {"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}, "StringLike": {"s3:prefix": "${aws:username}/*"}}
    made = await operator.make_key("", key_id="alice", policy=policy("Allow", "s3:ListBucket", "team", Condition=home))
    async with connect(store, f"alice.{made.secret}") as client:
        assert await client.access_at("team", "alice/") == PathAccess(
            ["s3:ListBucket"], ["alice/"], [], may_watch=False
        )
