"""`dynafs key import-minio` against a node."""

import json

import pytest

from dynafs.api.spec import BucketSpec, KeySpec, Spec
from dynafs.client import DynafsClient
from dynafs.errors import ServerRefused
from dynafs.from_minio.users.archive import SIZE_BYTES_MAX
from tests.support.cli.in_process import dynafs
from tests.support.cli.minio_exports import REAL, changed

TOKEN, ANN = "a-token-of-good-length", "ann.lee@example.com"
PATHS = (f"{ANN}/a.jpg", f"{ANN}/b.txt", "bob/a.jpg")


@pytest.fixture
async def operator(make_cluster):
    cluster = make_cluster(count=1, n=1, r=1, w=1, http={"token": TOKEN})
    await cluster.launch("n1")
    async with DynafsClient(cluster.url(), TOKEN) as client:
        for path in PATHS:
            await client.put("home", path, b"x")
        yield client


async def run(operator, path, *options):
    return await dynafs("key", "import-minio", str(path), "--token", TOKEN, *options, url=operator.url)


async def report(operator, path, *options):
    code, out, err = await run(operator, path, "--root-user", "minio-root", "--json", *options)
    assert code == 0, err
    return json.loads(out)


async def reads(operator, token):
    statuses = []
    async with DynafsClient(operator.url, token) as client:
        for path in PATHS:
            try:
                await client.get("home", path)
                statuses.append(200)
            except ServerRefused as error:
                statuses.append(error.status)
    return statuses


async def test_a_real_export_is_tried_imported_and_updated(operator, tmp_path):
    tried = await report(operator, REAL, "--dry-run")
    assert (len(tried["created"]), await operator.keys()) == (10, [])
    assert await report(operator, REAL) == tried | {"is_dry_run": False}
    for named in ("admin:ServerInfo", "group interns"):
        assert named in str(tried["notes"])
    assert "s3:ListenBucketNotification" not in str(tried["notes"])
    assert await reads(operator, f"{ANN}.8 ch.ars") == [200, 200, 403]
    assert await reads(operator, "ANNPHONE.phone-secret") == [200, 403, 403]
    assert await reads(operator, "viewer.viewer-secret") == [200] * 3
    assert await reads(operator, "former.former-secret") == [401] * 3
    assert await reads(operator, "intern.intern-secret") == [401] * 3
    assert (await operator.key("ANNLAPTOP")).expires_unix_ms == 1_800_748_800_000
    assert (await report(operator, REAL))["unchanged"] == tried["created"]

    users = {ANN: {"secretKey": "8 ch.ars", "status": "disabled"}}
    later = await report(operator, changed(tmp_path, users=users, user_mappings={"viewer": {"policy": "deleted"}}))
    assert later["updated"] == ["ANNLAPTOP", "ANNPHONE", ANN, "viewer"]
    assert await reads(operator, "ANNPHONE.phone-secret") == [401] * 3
    assert await reads(operator, "viewer.viewer-secret") == [403] * 3
    assert "revoke" in str((await report(operator, changed(tmp_path, svcaccts=b"{}")))["notes"]["key BOBJOB"])


async def test_user_who_would_inherit_a_bucket_is_named(operator):
    earlier = KeySpec(secret="another-viewer")
    await operator.apply_spec(Spec({"private": BucketSpec(owner="viewer")}, {"viewer": earlier}))
    await operator.revoke_key("viewer")
    notes = (await report(operator, REAL, "--dry-run"))["notes"]
    assert "inherits the bucket private" in str(notes["key viewer"])


async def test_what_cannot_become_a_key_is_named(operator, tmp_path):
    await operator.apply_spec(Spec(access_keys={"bob": KeySpec(secret="another-bob", grants={"home": ("read",)})}))
    secrets = {"anonymous": "hidden-text", "token": "hidden-text", "a\x1b[2J": "hidden-text", "umlaut": "hidden-täxt"}
    users = {name: {"secretKey": secret, "status": "enabled"} for name, secret in secrets.items()}
    code, out, err = await run(operator, changed(tmp_path, users=users, stsuser_mappings={"uid=x": {"policy": "a"}}))
    assert (code, out.splitlines()[-1]) == (1, "8 created, 0 updated, 0 unchanged, 6 skipped")
    assert [text in out + err for text in ("--root-user", "uid=x", "hidden", "\x1b")] == [True, True, False, False]
    assert await reads(operator, "bob.another-bob") == [200] * 3


async def test_a_bad_or_huge_archive_changes_nothing(operator, tmp_path):
    crowd = {f"user{number}": {"secretKey": "12345678", "status": "enabled"} for number in range(500)}
    long = {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::b/" + "x" * 18_000}
    for message, changes in {
        "groups.json": {"groups": None},
        "svcaccts.json": {"svcaccts": b'{"a": '},
        "users.json": {"users": b'{"a": {"b": ' + b"[" * 100_000},
        "Unless": {"policies": {"p": {"Statement": [{"Effect": "Allow", "Unless": 1}]}}},
        "16 MiB": {"users": b" " * SIZE_BYTES_MAX + b"{}"},
        "8 MiB": {
            "users": crowd,
            "policies": {"p": {"Statement": [long]}},
            "user_mappings": {name: {"policy": "p"} for name in crowd},
        },
    }.items():
        code, _, err = await run(operator, changed(tmp_path, **changes))
        assert (code, message in err) == (2, True), err
    real = REAL.read_bytes()
    for name, data in {"cut": real[:-40], "damaged": real[:200] + bytes(9) + real[209:]}.items():
        (tmp_path / name).write_bytes(data)
    for name in ("cut", "damaged", "missing", "."):
        assert (await run(operator, tmp_path / name))[0] == 2
    assert await operator.keys() == []


async def test_policies_become_roles_only_on_request_and_never_without_a_deny(operator, tmp_path):
    assert "--roles" in str((await report(operator, REAL))["notes"]["policy archiver"])
    deny = {"Statement": [{"Effect": "Deny", "Action": "s3:*", "Resource": "arn:aws:s3:::home/*"}]}
    code, out, _ = await run(operator, changed(tmp_path, policies={"bob": deny}), "--roles")
    assert (code, "role bob" in out) == (1, True)
    assert not any(key.trust for key in await operator.keys())
    created = (await report(operator, REAL, "--roles"))["created"]
    roles = {key.id: key for key in await operator.keys() if key.trust}
    assert (sorted(roles), len(created)) == (created, 8)
    assert "home/${jwt:preferred_username}/*" in roles["archiver"].policy
    assert set(created) < set((await report(operator, REAL, "--roles"))["unchanged"])
