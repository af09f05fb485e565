"""The image's `mc`, which ends in MinIO's client, against a real node and against a store that is not ready."""

import asyncio
import json
import re
import stat

import pytest
import pytest_asyncio
from aiohttp import ClientSession, web
from aiohttp.test_utils import RawTestServer

from dynafs.cli.minio.mc import waiting
from tests.support.minio_image import Image
from tests.support.other_stores import _program, running_minio
from tests.support.ports import free_port
from tests.support.s3.servers import SECRET, shared_server, start_s3

__all__ = ["start_s3"]

shares_node = pytest.mark.asyncio(loop_scope="module")
ALL_RIGHTS = {"*": ("admin",)}


@pytest.fixture
def image(tmp_path):
    made = Image(tmp_path)
    made.add_client()
    for name in ("HOME", "TMPDIR"):
        (tmp_path / name).mkdir()
        made.variables[name] = str(tmp_path / name)
    return made


@pytest.fixture
def mc(image):
    """Return a function that runs a command line, and returns its exit code, output and errors."""

    async def run(line):
        done = await asyncio.to_thread(image.run, "mc", *line.split())
        assert SECRET not in done.stdout + done.stderr
        return done.returncode, done.stdout, done.stderr

    return run


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def node(tmp_path_factory):
    async with shared_server(tmp_path_factory.mktemp("node")) as server:
        server.s3 = await server.client("root", rights=ALL_RIGHTS)
        await server.client("limited", rights={})
        yield server


@pytest.fixture
def s3(node, image):
    """Return a client of the node, which is also the alias `store`."""
    image.variables["MC_HOST_store"] = node.url.replace("//", f"//root:{SECRET}@")
    return node.s3


def names_in(listing):
    return [line.split()[-1] for line in listing.splitlines()]


def plain(element):
    """Return an element of a policy in one of its equivalent forms."""
    match element:
        case [only] | {"AWS": only}:
            return plain(only)
        case dict():
            return {name: plain(value) for name, value in element.items() if value}
    return element


async def anonymous_access(url, bucket, folder):
    """Return what a request without a key can do in a folder that has the object `a`."""
    requests = {
        "read": ("GET", f"/{folder}a"),
        "list": ("GET", f"?list-type=2&prefix={folder}"),
        "write": ("PUT", f"/{folder}b"),
        "delete": ("DELETE", f"/{folder}b"),
    }
    allowed = []
    async with ClientSession() as session:
        for name, (method, path) in requests.items():
            async with session.request(method, f"{url}/{bucket}{path}") as response:
                assert response.status in (200, 204, 403)
                allowed += [name] * response.ok
    return " ".join(allowed)


@shares_node
@pytest.mark.parametrize(
    "script",
    [
        "alias set my_s3 {url} root {secret}; mb {targets}; anonymous set download my_s3/{bucket}",
        "config host add my_s3 {url}/ root {secret} S3v4; mb -p {targets}; policy set download my_s3/{bucket}/",
        (
            "-q alias set --api=s3v2 my_s3 {url} -- root {secret}; mb {targets} --region eu-west-1 --ignore-existing; "
            "anonymous --insecure set --quiet download my_s3/{bucket}"
        ),
    ],
    ids=["current", "older", "flags"],
)
async def test_start_script_makes_buckets_and_opens_one(node, mc, own_bucket, script):
    targets = f"my_s3/{own_bucket} my_s3/{own_bucket}-b"
    for line in [*script.split(";"), "ready my_s3"]:
        code, out, err = await mc(line.format(url=node.url, secret=SECRET, bucket=own_bucket, targets=targets))
        assert (code, err) == (0, ""), out
    assert {f"{own_bucket}/", f"{own_bucket}-b/"} <= set(names_in((await mc("ls my_s3"))[1]))
    location = (await node.s3.get_bucket_location(Bucket=own_bucket))["LocationConstraint"]
    assert location == ("eu-west-1" if "--region" in script else None)
    await node.s3.put_object(Bucket=own_bucket, Key="a")
    assert await anonymous_access(node.url, own_bucket, "") == "read list"
    assert await anonymous_access(node.url, f"{own_bucket}-b", "") == ""


@shares_node
async def test_alias_is_set_only_once_the_store_accepts_the_key(node, mc):
    for words in (
        f"http://127.0.0.1:{free_port()} root {SECRET}",
        f"{node.url} root {SECRET}x",
        f"{node.url} x {SECRET}",
    ):
        assert (await mc(f"alias set a {words}"))[0] == 1
    assert (await mc(f"alias set a {node.cluster.url()} root {SECRET}"))[0] == 1
    assert (await mc("ls a"))[0] == 1
    assert (await mc(f"alias set a {node.url} limited {SECRET}"))[0] == 0
    assert (await mc(f"alias set a http://127.0.0.1:{free_port()} root {SECRET} --api S3v4"))[0] == 0


@shares_node
@pytest.mark.parametrize("place", ["HOME", "TMPDIR"])
async def test_aliases_are_private_with_any_home(node, mc, tmp_path, image, place):
    if place == "TMPDIR":
        image.variables["HOME"] = str(tmp_path / "missing")
    for name, key in (("a", "limited"), ("b", "limited"), ("a", "root")):
        assert (await mc(f"alias set {name} {node.url} {key} {SECRET}"))[0] == 0
    assert [(await mc(f"mb -p {name}/of-{name}-{place.lower()}"))[0] for name in "ab"] == [0, 1]
    [file] = tmp_path.rglob("config.json")
    assert (file.parent.parent.name, stat.S_IMODE(file.stat().st_mode)) == (place, 0o600)


async def test_aliases_that_are_set_at_once_are_all_kept_and_none_is_public(mc):
    names = [f"a{number}" for number in range(8)]
    url = f"http://127.0.0.1:{free_port()}"
    await asyncio.gather(*(mc(f"alias set {name} {url} root {SECRET} --api S3v4") for name in names))
    assert [(await mc(f"alias rm {name}"))[0] for name in names] == [0] * len(names)
    assert "://" not in (await mc("alias list"))[1]


@shares_node
async def test_secret_may_begin_with_a_dash_and_the_folder_may_be_named(node, s3, mc, own_bucket, tmp_path):
    assert (await mc(f"--config-dir {tmp_path}/own alias set a {node.url} --api S3v4 -- root -dashed-secret"))[0] == 0
    assert "-dashed-secret" in (await mc(f"-C {tmp_path}/own alias list a"))[1]
    assert (await mc("alias list a"))[0] == 1


@shares_node
async def test_variable_overrides_the_alias_and_other_variables_have_no_effect(node, s3, mc, own_bucket, image):
    image.variables["AWS_PROFILE"] = "missing"
    assert (await mc(f"alias set store {node.url} limited {SECRET}"))[0] == 0
    assert (await mc(f"mb store/{own_bucket}"))[0] == 0


@shares_node
async def test_mb_fails_for_an_existing_bucket_but_makes_the_others(s3, mc, own_bucket):
    assert (await mc(f"mb store/{own_bucket}"))[0] == 0
    code, out, err = await mc(f"mb store/{own_bucket} store/Not_Valid store/{own_bucket}-b")
    assert (code, len(out.splitlines()), len(err.splitlines())) == (1, 1, 2)
    await s3.head_bucket(Bucket=f"{own_bucket}-b")
    assert (await mc(f"mb --ignore-existing store/{own_bucket} store/{own_bucket}-b"))[0] == 0
    assert (await mc(f"mb store/{own_bucket}/folder"))[0] == 0
    assert names_in((await mc(f"ls store/{own_bucket}"))[1]) == ["folder/"]


@shares_node
async def test_ls_shows_one_level_and_fails_for_a_missing_bucket(s3, mc, own_bucket):
    assert (await mc(f"ls store/{own_bucket}"))[:2] == (1, "")
    await s3.create_bucket(Bucket=own_bucket)
    assert (await mc(f"ls store/{own_bucket}"))[:2] == (0, "")
    for key in ("a+b%ü", "folder/inner", "folder/deep/x"):
        await s3.put_object(Bucket=own_bucket, Key=key, Body=b"12345")
    expected = {"": ["a+b%ü", "folder/"], "folder": ["inner", "deep/"], "folder/inner": ["inner"], "missing/": []}
    for path, names in expected.items():
        code, out, _ = await mc(f"ls store/{own_bucket}/{path}")
        assert (code, names_in(out)) == (0, names)
    line = (await mc(f"ls store/{own_bucket}/folder/inner"))[1]
    assert re.fullmatch(r"\[\d{4}-\d\d-\d\d \d\d:\d\d:\d\d UTC\] +5B STANDARD inner\n", line)


async def test_mb_without_an_alias_makes_a_folder(mc, tmp_path):
    assert (await mc("mb -p app"))[0] == 0
    assert (tmp_path / "app").is_dir()


@shares_node
async def test_level_changes_only_its_own_prefix(node, s3, mc, own_bucket):
    arn = f"arn:aws:s3:::{own_bucket}"
    everyone = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject"}
    others = [
        everyone | {"Effect": "Deny", "Resource": f"{arn}/one/*", "Action": "s3:GetObjectVersion"},
        everyone | {"Principal": {"AWS": "limited"}, "Resource": f"{arn}/one/*"},
        everyone | {"Resource": f"{arn}/one/*", "Condition": {"StringEquals": {"aws:Referer": "mine"}}},
        everyone | {"Action": ["s3:GetBucketLocation", "s3:ListBucketVersions"], "Resource": arn},
    ]
    shared = everyone | {"Resource": [f"{arn}/one/*", f"{arn}/two/*"]}
    await s3.create_bucket(Bucket=own_bucket)
    await s3.put_bucket_policy(Bucket=own_bucket, Policy=json.dumps({"Statement": [*others, shared]}))
    for folder in ("one/", "two/", ""):
        await s3.put_object(Bucket=own_bucket, Key=f"{folder}a")
    levels = {"public": "read list write delete", "download": "read list", "none": "", "upload": "write delete"}
    for level, allowed in (levels | {"private": ""}).items():
        assert (await mc(f"anonymous set {level} store/{own_bucket}/one/"))[::2] == (0, "")
        found = [await anonymous_access(node.url, own_bucket, folder) for folder in ("one/", "two/", "")]
        assert found == [allowed, "read", ""]
    assert (await mc(f"anonymous set none store/{own_bucket}/two/"))[0] == 0
    kept = json.loads((await s3.get_bucket_policy(Bucket=own_bucket))["Policy"])["Statement"]
    assert list(map(plain, kept)) == list(map(plain, others))


@shares_node
async def test_none_removes_a_policy_that_becomes_empty(s3, mc, own_bucket):
    assert (await mc(f"anonymous set none store/{own_bucket}"))[0] == 1
    await s3.create_bucket(Bucket=own_bucket)
    for level in ("none", "public", "public", "none"):
        assert (await mc(f"anonymous set {level} store/{own_bucket}"))[::2] == (0, "")
    with pytest.raises(Exception, match="NoSuchBucketPolicy"):
        await s3.get_bucket_policy(Bucket=own_bucket)


@shares_node
async def test_none_closes_the_listing_of_a_bucket_that_keeps_a_public_prefix(node, s3, mc, own_bucket):
    await s3.create_bucket(Bucket=own_bucket)
    for folder in ("open/", ""):
        await s3.put_object(Bucket=own_bucket, Key=f"{folder}a")
        assert (await mc(f"anonymous set download store/{own_bucket}/{folder}"))[0] == 0
    assert (await mc(f"anonymous set none store/{own_bucket}"))[0] == 0
    assert [await anonymous_access(node.url, own_bucket, folder) for folder in ("open/", "")] == ["read list", ""]


@shares_node
@pytest.mark.parametrize("spelling", ["policy set {}", "policy {}"])
async def test_older_policy_command_opens_and_closes(node, s3, mc, own_bucket, spelling):
    await s3.create_bucket(Bucket=own_bucket)
    await s3.put_object(Bucket=own_bucket, Key="a")
    for level, allowed in (("download", "read list"), ("none", "")):
        assert (await mc(f"{spelling.format(level)} store/{own_bucket}"))[0] == 0
        assert await anonymous_access(node.url, own_bucket, "") == allowed


@pytest.mark.parametrize(("kind", "field"), [("user", "policyName"), ("group", "groupPolicy")])
async def test_older_admin_script_replaces_adds_and_removes_policies(mc, image, tmp_path, kind, field):
    statement = {"Effect": "Allow", "Action": ["s3:GetObject"], "Resource": ["arn:aws:s3:::app/*"]}
    (tmp_path / "own.json").write_text(json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
    steps = {
        "set a readwrite": (0, {"readwrite"}),
        "set a own,readonly": (0, {"own", "readonly"}),
        "set a readonly,own": (0, {"own", "readonly"}),
        "set a missing": (1, {"own", "readonly"}),
        "update a writeonly": (0, {"own", "readonly", "writeonly"}),
        "unset a readonly": (0, {"own", "writeonly"}),
    }
    with running_minio(_program("minio"), tmp_path) as minio:
        image.variables["MC_HOST_a"] = minio.url.replace("//", f"//{minio.key_id}:{minio.secret}@")
        for line in (f"user add a app {SECRET}", "group add a app app", "policy add a own own.json"):
            assert (await mc(f"admin {line}"))[::2] == (0, "")
        for step, expected in steps.items():
            code, _, _ = await mc(f"admin policy {step} {kind}=app")
            held = json.loads((await mc(f"admin {kind} info a app --json"))[1])[field]
            assert (code, set(held.split(","))) == expected, step
        assert (await mc(f"admin policy set a own {kind}=nobody"))[0] == 1


async def test_restart_needs_no_terminal(mc, image, tmp_path):
    with running_minio(_program("minio"), tmp_path) as minio:
        image.variables["MC_HOST_a"] = minio.url.replace("//", f"//{minio.key_id}:{minio.secret}@")
        assert (await mc("admin service restart a"))[::2] == (0, "")


async def test_script_runs_against_a_minio_in_another_region(mc, tmp_path):
    with running_minio(_program("minio"), tmp_path, MINIO_SITE_REGION="eu-west-1") as minio:
        assert (await mc(f"alias set a {minio.url} {minio.key_id} {SECRET}"))[0] == 1
        script = f"alias set a {minio.url} {minio.key_id} {minio.secret}; ready a; mb a/one; mb -p a/one"
        for line in f"{script}; mb --region eu-west-1 a/two; anonymous set public a/one; ls a/one".split(";"):
            assert (await mc(line))[::2] == (0, ""), line
        assert names_in((await mc("ls a"))[1]) == ["one/", "two/"]


async def test_certificate_is_verified_unless_insecure(start_s3, mc, image):
    server = await start_s3(has_tls=True)
    await server.client("root", rights=ALL_RIGHTS)
    line = f"alias set a {server.url} root {SECRET}"
    code, _, err = await mc(line)
    assert (code, "certificate" in err) == (1, True)
    assert (await mc(f"{line} --insecure"))[::2] == (0, "")
    assert (await mc("ls a"))[0] == 1
    image.variables["SSL_CERT_FILE"] = str(server.authority)
    assert (await mc("ls a"))[0] == 0


@pytest.fixture
async def store():
    """Return a store that gives its `answers` in turn, and then lists one bucket."""

    async def answer(request):
        match server.answers.pop(0) if server.answers else None:
            case status, code:
                body = f"<Error><Code>{code}</Code><Message>{len(server.answers)} objects are left</Message></Error>"
                return web.Response(status=status, text=body if code else "")
            case "closed":
                request.transport.close()
        buckets = "<Buckets><Bucket><Name>old</Name></Bucket></Buckets>"
        return web.Response(text=f"<ListAllMyBucketsResult>{buckets}</ListAllMyBucketsResult>")

    async with RawTestServer(answer) as server:
        server.answers, server.url = [], f"http://127.0.0.1:{server.port}"
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(waiting, "PAUSE_S", 0.001)
            yield server


@pytest.mark.parametrize("line", ["ls slow/", "alias set a {url} root {secret}"])
async def test_command_begins_after_an_import(mc, image, store, line):
    image.variables["MC_HOST_slow"] = store.url.replace("//", f"//root:{SECRET}@")
    store.answers += [(503, "ImportUnderWay")] * 2
    assert (await mc(line.format(url=store.url, secret=SECRET)))[2].startswith(
        f"mc: waiting, because {store.url} answers 503 1 objects are left\n"
    )
    assert not store.answers


async def test_wait_lasts_for_an_import_and_for_the_start_after_it(store, capsys):
    store.answers += [(503, "ImportUnderWay")] * 3 * waiting.RETRIES_MAX + ["closed", "closed", (503, "SlowDown")]
    await asyncio.to_thread(waiting.wait_for_store, store.url)
    assert not store.answers
    assert 3 < len(set(re.findall(r"\d+ objects are left", capsys.readouterr().err))) < 20


@pytest.mark.parametrize(
    ("first", "then", "tries"),
    [
        ((503, "SlowDown"), (503, "SlowDown"), 61),
        ((503, "ImportUnderWay"), "closed", 62),
        ((500, "InternalError"), (503, "ImportUnderWay"), 1),
        ("closed", "closed", 6),
    ],
)
async def test_other_failures_end_the_wait(store, first, then, tries):
    store.answers += [first] + [then] * 99
    await asyncio.to_thread(waiting.wait_for_store, store.url)
    assert 100 - len(store.answers) == tries


async def test_ready_waits_for_the_probe_or_for_an_answer_of_s3(store, monkeypatch):
    monkeypatch.setattr(waiting, "READY_TRIES_MAX", 4)
    for last, is_ready in (((200, ""), True), ((403, "AccessDenied"), True), ((503, ""), False)):
        store.answers += ["closed", (503, ""), (404, ""), last]
        assert (await asyncio.to_thread(waiting.wait_until_ready, store.url), store.answers) == (is_ready, [])
