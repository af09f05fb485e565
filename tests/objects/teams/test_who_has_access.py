"""`dynafs who` agrees with `dynafs key check` over drawn stores, on a simulated node."""

import asyncio
from fnmatch import fnmatchcase
from itertools import product
from random import Random

import pytest

from dynafs.api.keys import KeyUses
from dynafs.api.policies import AccessQuestion
from dynafs.api.spec import BucketSpec, GroupSpec, KeySpec, PolicySpec, Spec
from dynafs.core.access import Action
from dynafs.core.access.key import ROOT_KEY
from dynafs.core.access.minio.marks import Mark
from dynafs.core.access.policy.ways import ACTIONS
from dynafs.core.access.records import AnonymousRecord, RoleRecord, UserRecord
from dynafs.core.access.session import Session, Terms, session_key
from dynafs.core.access.teams.effective import own_key
from dynafs.core.files.version import ACL_FIELD, TAGS_FIELD
from dynafs.http.native.operating.who import WhoRoutes
from dynafs.objects.catalog.access_keys import LIFETIME_S
from dynafs.objects.catalog.key_records import SCAN_KEYS
from dynafs.objects.gateway import who as survey
from dynafs.objects.gateway.access_check import AccessCheck
from tests.support.oracles import key_as_checked
from tests.support.policy_documents import ARN, document, key_document, statement
from tests.support.team_nodes import SECRET, in_office
from tests.support.versioned_world import BUCKET, run_with_bucket
from tools.bench.growth import apply

USERS = ("ann", "bob", "cyd")
ACCOUNTS = {"ann-robot": "ann", "bob-robot": "bob"}
#: The users of the role, by their claim `sub`.
HOLDERS = ("ann", "eve")
FOLDERS = ("", "a/", "a/b/", "c/", "home/", "home/ann/", "home/bob/", "home/cyd/", "home/eve/")
FILES = [folder + name for folder in FOLDERS for name in ("x.pdf", "y.txt")]
PLACES = ("", "a/", "a/b/", "home/", "home/ann/", "a/x.pdf", "home/ann/y.txt")
SCOPES = ("demo", "de*", "other", "demo/a/", "demo/a/b/", "demo/home/ann/")
RESOURCES = ("demo/*", "demo/a/*", "demo/a/b/*", "demo/*.pdf", "demo/a/x.pdf", "demo/home/${aws:username}/*")
PREFIXES = ("a/*", "a/b/", "home/${aws:username}/*", "home/*/")
ON_FILES = ("s3:GetObject", "s3:Get*", "s3:PutObject", "s3:DeleteObject*", "s3:GetObjectVersion", "s3:*")
CONDITIONS = (
    {"IpAddress": {"aws:SourceIp": "10.0.0.0/8"}},
    {"NotIpAddress": {"aws:SourceIp": "10.0.0.0/8"}},
    {"StringEquals": {"aws:username": "ann"}},
    {"DateLessThan": {"aws:CurrentTime": "1980-01-01T00:00:00Z"}},
)
ADDRESSES = ("10.1.1.1", "192.0.2.1")
ABOVE = ", in a listing of "
NO_USES = KeyUses(1, {})


def drawn_statement(draw, *, is_minio=False, is_of_role=False, **others):
    effect = draw.choice(("Allow", "Allow", "Deny"))
    own = (lambda text: text.replace("aws:username", "jwt:sub")) if is_of_role else str
    if draw.random() < 0.25:
        condition = draw.choice([None, *({"StringLike": {"s3:prefix": own(one)}} for one in PREFIXES)])
        return statement(effect, "s3:ListBucket", BUCKET, Condition=condition, **others)
    resources = [ARN + own(one) for one in draw.sample(RESOURCES, draw.randint(1, 2))]
    action = draw.choice(ON_FILES)
    condition = draw.choice(CONDITIONS) if draw.random() < 0.3 else None
    if action == "s3:GetObject" and draw.random() < 0.3:
        condition = {"StringEquals": {"s3:ExistingObjectTag/class": "open"}}
    if not is_minio and draw.random() < 0.15:
        return statement(effect, action, Resource=None, NotResource=resources, Condition=condition, **others)
    resources += [ARN + BUCKET] if action == "s3:*" else []
    return statement(effect, action, Resource=resources, Condition=condition, **others)


def drawn_policy(draw, chance=1.0, **options):
    statements = [drawn_statement(draw, **options) for _ in range(draw.randint(1, 3))]
    return key_document(*statements) if draw.random() < chance else ""


def drawn_grants(draw, rights):
    scopes = draw.sample(SCOPES, draw.choice((0, 0, 1, 2)))
    return {one: (draw.choice(rights if "/" in one else (*rights, "admin")),) for one in scopes}


async def draw_store(bucket, draw):
    """Fill a store, and return its role."""
    services = bucket.services
    for path in FILES:
        metadata = {ACL_FIELD: draw.choice(("private", "public-read"))} if draw.random() < 0.3 else {}
        await bucket.put(path, metadata=metadata | ({TAGS_FIELD: '{"class":"open"}'} if path.endswith("pdf") else {}))
    rights = ("get", "list", "read", "write", "purge")
    meanings = {name: draw.choice(("amazon", "minio")) for name in ("one", "two", "three")}
    keys = {
        name: KeySpec(
            secret=SECRET,
            grants=drawn_grants(draw, rights),
            rights=("operate",) if draw.random() < 0.1 else (),
            policy=drawn_policy(draw, 0.4),
            policies=tuple(draw.sample([*meanings, "readonly"], draw.choice((0, 0, 1)))),
            disabled=draw.random() < 0.1,
        )
        for name in USERS
    }
    keys |= {name: KeySpec(secret=SECRET, parent=of, policy=drawn_policy(draw, 0.7)) for name, of in ACCOUNTS.items()}
    groups = {
        name: GroupSpec(
            members=tuple(draw.sample(USERS, 2)),
            policies=(draw.choice([*meanings]),),
            disabled=draw.random() < 0.15,
            rules=draw.choice(("amazon", "minio")),
        )
        for name in ("staff", "guests")
    }
    policies = {
        name: PolicySpec(policy=drawn_policy(draw, is_minio=one == "minio"), rules=one)
        for name, one in meanings.items()
    }
    settings = BucketSpec(owner=draw.choice(("", "", *USERS)), file_acls=draw.choice(("off", "private-only", "on")))
    await apply(services, Spec({BUCKET: settings}, keys, policies=policies, groups=groups))
    mark = draw.choice((None, None, None, Mark("minio"), Mark("both")))
    principals = ("*", "*", {"AWS": ["ann", "role"]}, {"AWS": "bob-robot"})
    statements = [drawn_statement(draw, is_minio=bool(mark), Principal=draw.choice(principals)) for _ in range(3)]
    if draw.random() < 0.8:
        await services.bucket_policies.replace(BUCKET, document(*statements), mark=mark)
    if draw.random() < 0.3:
        await services.bucket_acls.set_block(BUCKET, [draw.choice(("RestrictPublicBuckets", "IgnorePublicAcls"))])
    role = RoleRecord(id="role", grants=drawn_grants(draw, rights), policy=drawn_policy(draw, is_of_role=True))
    everyone = AnonymousRecord(grants=drawn_grants(draw, rights), expires_unix_ms=draw.choice((0, 0, 0, 1)))
    for record in (role, everyone, UserRecord(id="gone", grants={"*": ("admin",)}, expires_unix_ms=1)):
        await services.key_records.write(record, await services.key_records.latest(record.id))
    await asyncio.sleep(LIFETIME_S)
    return role


async def checked(services, role):
    """Return {(key, action): {path: [what `key check` decides, for each address and each user of a role]}}."""
    keys = [(name, await key_as_checked(services, name)) for name in ("anonymous", "token", "gone", *USERS, *ACCOUNTS)]
    for name in HOLDERS:
        terms = Terms(expires_unix_ms=1 << 50, subject=f"idp:{name}", claims={"sub": (name,)})
        keys.append(("role", session_key(Session("TMP~A", ("role",), b"", 0, terms), "", [own_key(role)])))
    check = AccessCheck(services.authorizer)
    found = {}
    for (name, key), action, address in product(keys, ACTIONS, ADDRESSES):
        for path in {"file": FILES, "listing": FOLDERS, "bucket": [""]}[action.target]:
            question = AccessQuestion(action.permission, BUCKET, path, {"aws:SourceIp": [address]})
            answer = await check.answer(key, question, key.rejection(services.clock.wall_ms()))
            found.setdefault((name, action), {}).setdefault(path, []).append(answer.decisions[0])
    return found


def covers(place, path):
    return fnmatchcase(f"{BUCKET}/{path}", place + "*" * place.endswith("/"))


def check_none_is_missed(ways, action, by_path, *, hides_old_versions):
    for path, one in ((path, one) for path, some in by_path.items() for one in some if one.is_allowed):
        # Without a version's id, the check is about the current one.
        if not (hides_old_versions and action is Action.GET_VERSION and "public grant" in one.reason):
            reaching = [
                way.by.partition(ABOVE)[0] for way in ways if action.target == "bucket" or covers(way.place, path)
            ]
            assert reaching, (path, one)
            assert not one.statement or one.reason.removesuffix(" allows it") in reaching, (path, one)


def check_promise(way, action, by_path, whole):
    """What has no mark always holds, and what has no exception holds for some request."""
    if action.target == "file":
        paths = [path for path in by_path if covers(way.place, path)]
    else:
        place = way.by.partition(ABOVE)[2] or way.place
        paths = [path for path in by_path if action.target == "bucket" or place == f"{BUCKET}/{path}"]
    results = [one.is_allowed for path in paths for one in by_path[path]]
    if not (way.exceptions or way.conditions or (way.is_partial and (way.place == whole or "*" in way.place))):
        assert all(results), way
    if results and not way.exceptions and {*way.conditions} <= {"aws:sourceip"}:
        assert any(results), way


def compare(found, decisions, rules):
    whole = f"{BUCKET}/{found.path}"
    ways = {one.id: one.ways for one in found.accessors}
    for (name, action), by_path in decisions.items():
        own, public = (
            [way for way in ways.get(one, ()) if action.permission in way.actions] for one in (name, "anonymous")
        )
        here = {path: some for path, some in by_path.items() if action.target == "bucket" or covers(whole, path)}
        check_none_is_missed(own + public, action, here, hides_old_versions=rules.hides_old_versions)
        for way in own:
            check_promise(way, action, here if action.target == "file" else by_path, whole)


async def who(services, path):
    return await WhoRoutes(services).survey._replace(needs_key=True).who(BUCKET, path, NO_USES)


@pytest.mark.parametrize("seed", range(12))
def test_who_lists_what_the_check_allows_and_promises_no_more(seed):
    async def main(bucket):
        services = bucket.services
        decisions = await checked(services, await draw_store(bucket, Random(seed)))
        rules = (await services.bucket_policies.current(BUCKET)).rules
        for path in PLACES:
            found = await who(services, path)
            assert "gone" not in [one.id for one in found.accessors]
            compare(found, decisions, rules)

    run_with_bucket(main, nodes=1, n=1, r=1, w=1)


@in_office
async def test_a_link_reaches_its_folder_as_far_as_its_maker_does_now(office):
    async def reach(path):
        found = [one for one in (await who(office.n1, path)).accessors if one.kind == "link"]
        return {(way.place, *way.actions, bool(way.exceptions)) for one in found for way in one.ways}

    n1 = office.n1
    await n1.access_keys.update("plain", lambda key: key.with_grant(BUCKET, ("write",)))
    maker = await office.caller("plain")
    await n1.links.create(maker, BUCKET, "out/", 3600, 0)
    await n1.links.create(maker, BUCKET, "in/", 3600, 1000)
    upload = ("demo/in/", "s3:PutObject", False)
    assert await reach("") == {("demo/out/", "s3:GetObject", "s3:ListBucket", False), upload}
    assert await reach("out/a.txt") == {("demo/out/a.txt", "s3:GetObject", False)}
    assert await reach("other/") == set()
    denial = key_document(statement("Deny", resource="demo/out/secret/*"))
    await n1.access_keys.update("plain", lambda key: key.with_policy(denial))
    assert ("demo/out/", "s3:GetObject", True) in await reach("")
    assert await reach("out/secret/a.txt") == set()
    await n1.access_keys.update("plain", lambda key: key.without_grant(BUCKET, ("read",)))
    assert await reach("") == {upload}
    await n1.bucket_acls.set_block(BUCKET, ["BlockPublicAcls"])
    assert await reach("") == set()


def test_a_condition_on_the_prefix_opens_no_object():
    async def main(bucket):
        condition = {"StringLike": {"s3:prefix": "a/*"}}
        policy = document(statement(action="s3:*", Resource=[f"{ARN}demo", f"{ARN}demo/*"], Condition=condition))
        await bucket.services.bucket_policies.replace(BUCKET, policy)
        [way] = (await who(bucket.services, "")).accessors[0].ways
        assert (way.place, way.actions) == ("demo/a/", ("s3:ListBucket", "s3:ListBucketVersions"))

    run_with_bucket(main)


@pytest.mark.parametrize(
    ("allowed", "listed"),
    [
        (["s3:GetObjectTagging"], {"s3:GetObjectTagging"}),
        (["s3:GetBucketLocation", "s3:ListBucketMultipartUploads"], {"s3:ListBucketMultipartUploads"}),
        (["s3:PutLifecycleConfiguration"], {"s3:PutLifecycleConfiguration"}),
        (["s3:GetObject", "s3:PutLifecycleConfiguration"], {"s3:GetObject", "s3:PutLifecycleConfiguration"}),
        (["s3:GetObject", "s3:GetObjectTagging"], {"s3:GetObject"}),
        (["s3:GetBucketLocation"], set()),
    ],
)
def test_a_place_is_not_called_private_while_a_rare_action_reaches_its_objects(allowed, listed):
    async def main(bucket):
        policy = document(statement(action=allowed, Resource=[f"{ARN}demo", f"{ARN}demo/*"]))
        await bucket.services.bucket_policies.replace(BUCKET, policy)
        public = [one for one in (await who(bucket.services, "a/")).accessors if one.kind == "public"]
        assert {action for one in public for way in one.ways for action in way.actions} == listed

    run_with_bucket(main, nodes=1, n=1, r=1, w=1)


def test_a_key_that_can_open_the_bucket_by_its_acl_is_listed():
    async def main(bucket):
        policy = key_document(statement(action="s3:PutBucketAcl", resource=BUCKET))
        await apply(bucket.services, Spec({}, {"ann": KeySpec(secret=SECRET, policy=policy)}))
        found = {one.id: one.ways for one in (await who(bucket.services, "a/")).accessors}
        assert [way.actions for way in found.get("ann", ())] == [("s3:PutBucketAcl",)]

    run_with_bucket(main, nodes=1, n=1, r=1, w=1)


def test_a_folder_that_is_too_large_to_search_is_not_called_private(monkeypatch):
    async def main(bucket):
        await apply(bucket.services, Spec({BUCKET: BucketSpec(file_acls="on")}))
        for path in ("large/1", "large/2", "large/3", "small/1"):
            await bucket.put(path)
        assert [one.id for one in (await who(bucket.services, "small/")).accessors] == [ROOT_KEY.id]
        large = await who(bucket.services, "large/")
        assert [(way.source, way.is_partial) for way in large.accessors[0].ways] == [("object_acl", True)]
        assert "later ones may" in large.notes[0]

    monkeypatch.setattr(survey, "SEARCHED_MAX", 2)
    monkeypatch.setattr(survey, "PAGE_FILES", 1)
    run_with_bucket(main)


@in_office
async def test_many_keys_are_read_by_scans_that_trust_no_stale_copy(office):
    names = [f"user-{number}" for number in range(SCAN_KEYS)]
    await apply(office.n1, Spec({}, dict.fromkeys(names, KeySpec(secret=SECRET, grants={BUCKET: ("read",)}))))
    await office.isolate_n3()
    await office.n1.access_keys.update("user-7", lambda key: key.without_grant(BUCKET, ("read",)))
    stamps = await office.n1.key_records.stamps()
    await office.heal()
    read = []
    records = office.n3.key_records
    records.stamps = lambda _: asyncio.sleep(0, stamps)  # as by a listing that has not heard n3, and so not repaired it
    read_many = records.read_many
    records.read_many = lambda ids: read.extend(ids) or read_many(ids)
    listed = {one.id for one in (await who(office.n3, "")).accessors}
    assert set(names) - listed == {"user-7"}
    assert len(read) < 5
