"""The same policy can allow more under MinIO's rules than under Amazon's, or the reverse. A copy then stays private."""

import json

import pytest

from tests.support.local_cluster import shares_cluster
from tests.support.mirror.settings import notes
from tests.support.mirror.sites import changes, mirror, publishing
from tests.support.mirror.visibility import anonymous
from tests.support.public_sites import allow, named, operate, set_policy, when
from tests.support.releases import release, run_released

pytestmark = shares_cluster

KEYS = ("www/a", "private/a")
DOWNLOAD = allow("/*")
#: Under Amazon's rules, its Deny does not cover a request that names a version.
HIDING = [allow("", "/*", action=["s3:Get*", "s3:List*"]), allow("/private/*") | {"Effect": "Deny"}]
ONLY_VISITORS = {"StringEquals": {"aws:PrincipalType": "Anonymous"}}
OPEN = {"www/a", "www/a by version", "versions"}
WHY = "not carried: the source's policy"


def text_of(bucket, *statements):
    return json.dumps({"Version": "2012-10-17", "Statement": [named(bucket, one) for one in statements]})


def fill_minio(minio, *statements):
    name = minio.new_bucket(versioned=True)
    for key in KEYS:
        minio.s3.put_object(Bucket=name, Key=key, Body=b"a")
    minio.s3.put_bucket_policy(Bucket=name, Policy=text_of(name, *statements))
    return name


async def fill_site(site, bucket, *statements, rules="amazon", tmp_path=None):
    await site.create(bucket, versioned=True)
    for key in KEYS:
        await site.write(bucket, "a", key)
    if rules != "amazon":
        await mark(site, bucket, rules, tmp_path)
    await set_policy(site, bucket, *statements)


async def mark(site, bucket, rules, tmp_path):
    (file := tmp_path / "mark.toml").write_text(f'[buckets.{bucket}]\npolicy_rules = "{rules}"\n')
    await operate(site, "apply", "-f", file)


async def shown(store, bucket):
    """Return what a visitor gets who knows the ids of all versions."""
    listed = store.s3.list_object_versions(Bucket=bucket)
    versions = (listed if isinstance(listed, dict) else await listed)["Versions"]
    assert len(versions) == len(KEYS)
    targets = {"versions": f"{bucket}?versions"} | {key: f"{bucket}/{key}" for key in KEYS}
    targets |= {f"{one['Key']} by version": f"{bucket}/{one['Key']}?versionId={one['VersionId']}" for one in versions}
    return {name for name, target in targets.items() if await anonymous(store, target) == 200}


async def test_copy_stays_private_where_minios_policy_would_show_more(minio, there, bucket):
    name = fill_minio(minio, *HIDING)
    assert await shown(minio, name) == OPEN
    route = f"minio:{name}", "there:"
    assert "without --public" in notes(await mirror(*route))
    for flags in (["--dry-run"], []):
        report = await publishing(*route, *flags, code=1)
        assert "such as s3:GetObjectAttributes, s3:GetObjectVersion" in str(report["errors"])
    assert await shown(there, name) == set()
    await set_policy(there, name, allow("/www/*"))
    assert changes(await publishing(*route, "--skip-setting", "policy", "--delete")) == {}
    assert await shown(there, name) == {"www/a"}


async def test_what_an_earlier_release_has_exposed_is_closed(minio, there, bucket, tmp_path):
    name = fill_minio(minio, *HIDING)
    await run_released(release("df8fcf46", tmp_path), "mirror", f"minio:{name}", "there:")
    assert await shown(there, name) == OPEN | {"private/a by version"}
    await publishing(f"minio:{name}", "there:", code=1)
    assert await shown(there, name) == set()


@pytest.mark.parametrize(
    "statement",
    [
        allow("/*", action="s3:PutObject") | {"Principal": {"AWS": ["reader"]}},
        when(allow("/*", action="s3:PutObject"), "StringEquals", "reader", key="aws:username"),
    ],
    ids=["principal", "condition"],
)
async def test_allow_for_keys_is_not_copied_since_minio_ignores_it(minio, there, bucket, statement):
    name = fill_minio(minio, DOWNLOAD, statement)
    report = await publishing(f"minio:{name}", "there:", code=1)
    assert (WHY in notes(report), await shown(there, name)) == (True, set())


@pytest.mark.parametrize("access", ["download {}", "download {}/www/", "upload {}", "public {}"])
async def test_policies_of_mc_are_copied(minio, there, bucket, access):
    name = fill_minio(minio)
    minio.mc("anonymous", "set", *access.format(f"minio/{name}").split())
    await check_copied(minio, there, name)


@pytest.mark.parametrize(
    "statements",
    [
        [allow("", "/*", action=["s3:Get*", "s3:List*"])],
        [DOWNLOAD, HIDING[1]],
        [when(DOWNLOAD, "IpAddress", "127.0.0.0/8")],
        [DOWNLOAD, when(HIDING[1], "StringNotLike", "https://example.com/*", key="aws:Referer")],
        [DOWNLOAD, when(allow("/*", action="s3:*"), "Bool", "true", key="aws:SecureTransport") | {"Effect": "Deny"}],
    ],
    ids=["wildcards", "deny", "address", "referer", "transport"],
)
async def test_policies_that_allow_no_more_are_copied(minio, there, bucket, statements):
    await check_copied(minio, there, fill_minio(minio, *statements))


async def check_copied(minio, there, name):
    assert "policy" not in notes(await publishing(f"minio:{name}", "there:"))
    assert await there.s3.get_bucket_policy(Bucket=name)
    original, copy = await shown(minio, name), await shown(there, name)
    assert (copy <= original, copy & set(KEYS)) == (True, original & set(KEYS))


async def test_policy_without_statements_is_none(minio, there, bucket):
    name = fill_minio(minio)
    assert "policy" not in notes(await publishing(f"minio:{name}", "there:"))


async def test_backup_in_a_folder_and_its_restore_stay_private(minio, here, there, bucket):
    name = fill_minio(minio, *HIDING)
    await here.create(bucket, versioned=True)
    await mirror(f"minio:{name}", f"here:{bucket}/backup")
    await mirror(f"here:{bucket}/backup", f"there:{bucket}")
    assert (await anonymous(here, f"{bucket}/backup/{KEYS[0]}"), await shown(there, bucket)) == (403, set())


@pytest.mark.parametrize("rules", ["minio", "both"])
async def test_copy_of_a_marked_bucket_is_public_only_with_the_same_mark(here, there, bucket, tmp_path, rules):
    await fill_site(here, bucket, *HIDING, rules=rules, tmp_path=tmp_path)
    route = f"here:{bucket}", "there:"
    assert (WHY in notes(await publishing(*route, code=1)), await shown(there, bucket)) == (True, set())
    await mark(there, bucket, rules, tmp_path)
    assert WHY not in notes(await publishing(*route))
    assert await shown(there, bucket) == await shown(here, bucket) == OPEN


async def test_acl_of_a_marked_bucket_is_copied_only_where_its_deny_limits_it(here, there, bucket, tmp_path):
    await fill_site(here, bucket, HIDING[1] | {"Condition": ONLY_VISITORS}, rules="minio", tmp_path=tmp_path)
    await here.s3.put_bucket_acl(Bucket=bucket, ACL="public-read")
    await publishing(f"here:{bucket}", "there:", "--allow-loss", "settings")
    assert await shown(there, bucket) == set()
    await mark(there, bucket, "minio", tmp_path)
    await publishing(f"here:{bucket}", "there:")
    assert await shown(there, bucket) == await shown(here, bucket) == OPEN


async def test_backup_in_minio_and_its_restore_show_no_more_than_a_marked_bucket(here, there, minio, bucket, tmp_path):
    name = minio.bucket_name()
    await fill_site(here, name, *HIDING, rules="minio", tmp_path=tmp_path)
    assert (WHY in notes(await publishing(f"here:{name}", "minio:")), await shown(minio, name)) == (False, OPEN)
    assert (WHY in notes(await publishing(f"minio:{name}", "there:", code=1)), await shown(there, name)) == (
        True,
        set(),
    )


async def test_policy_for_current_objects_opens_no_versions_under_minios_rules(here, there, minio, bucket, tmp_path):
    name = minio.bucket_name()
    await fill_site(here, name, DOWNLOAD)
    await there.create(name)
    await mark(there, name, "minio", tmp_path)
    assert WHY in notes(await publishing(f"here:{name}", "minio:", "--dry-run", code=1))
    for store, target in ((minio, "minio:"), (there, "there:")):
        assert "s3:GetObjectVersion" in notes(await publishing(f"here:{name}", target, code=1))
        assert await shown(store, name) == set()
    await set_policy(here, name, allow("/*", action="s3:GetObject*"))
    assert WHY not in notes(await publishing(f"here:{name}", "minio:"))
    assert await shown(minio, name) == await shown(here, name)


async def test_copy_in_minio_closes_once_it_has_versions_and_the_operators_policy_stays(here, minio, bucket):
    name = minio.bucket_name()
    route = f"here:{name}", "minio:"
    await here.create(name)
    for key in KEYS:
        await here.write(name, "a", key)
    await set_policy(here, name, DOWNLOAD)
    await publishing(*route)
    assert await shown(minio, name) >= set(KEYS)
    await here.versioning(name, "Enabled")
    assert WHY in str((await publishing(*route, code=1))["errors"])
    assert await shown(minio, name) == set()
    minio.s3.put_bucket_policy(Bucket=name, Policy=text_of(name, DOWNLOAD))
    await publishing(*route, code=1)
    await publishing(*route, "--skip-setting", "policy")
    assert await shown(minio, name) >= set(KEYS)
