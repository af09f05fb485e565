"""The image's `mc` against a real node, beside MinIO's client, and against a store that is not ready."""

import asyncio
import io
import json
import os
import re
import stat
from itertools import product

import pytest
import pytest_asyncio
from aiohttp import ClientSession, web
from aiohttp.test_utils import RawTestServer

from dynafs.cli import terminal
from dynafs.cli.minio.mc import commands, store
from dynafs.cli.minio.mc.usage import _INSTEAD
from tests.support.other_stores import _program, running_minio
from tests.support.ports import free_port
from tests.support.s3.servers import SECRET, shared_server, start_s3
from tools.reference.commands import commands_page

__all__ = ["start_s3"]

shares_node = pytest.mark.asyncio(loop_scope="module")
everyday = pytest.mark.everyday
ALL_RIGHTS = {"*": ("admin",)}


@pytest.fixture
def mc(tmp_path, monkeypatch):
    """Return a function that runs a command line, and returns its exit code, output and errors."""
    for name in [name for name in os.environ if name.startswith(("MC_", "DYNAFS_MC_"))]:
        monkeypatch.delenv(name)
    for name in ("HOME", "TMPDIR"):
        (tmp_path / name).mkdir()
        monkeypatch.setenv(name, str(tmp_path / name))
    monkeypatch.setattr(store, "PAUSE_S", 0.001)

    async def run(line):
        # The node in this process logs to the standard streams.
        for screen in (terminal.out, terminal.err):
            monkeypatch.setattr(screen, "_file", io.StringIO())
        code = await asyncio.to_thread(commands.main, line.split())
        out, err = terminal.out.file.getvalue(), terminal.err.file.getvalue()
        assert SECRET not in out + err
        return code, out, err

    return run


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def node(tmp_path_factory):
    async with shared_server(tmp_path_factory.mktemp("node")) as server:
        server.s3 = await server.client("root", rights=ALL_RIGHTS)
        await server.client("limited", rights={})
        yield server


@pytest.fixture
def s3(node, monkeypatch, mc):
    """Return a client of the node, which is also the alias `store`."""
    monkeypatch.setenv("MC_HOST_store", node.url.replace("//", f"//root:{SECRET}@"))
    return node.s3


def names_in(listing):
    return [line.split()[-1] for line in listing.splitlines()]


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


@everyday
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
        assert (code, err, bool(out)) == (0, "", "-q" not in line)
    assert {f"{own_bucket}/", f"{own_bucket}-b/"} <= set(names_in((await mc("ls my_s3"))[1]))
    location = (await node.s3.get_bucket_location(Bucket=own_bucket))["LocationConstraint"]
    assert location == ("eu-west-1" if "--region" in script else None)
    await node.s3.put_object(Bucket=own_bucket, Key="a")
    assert await anonymous_access(node.url, own_bucket, "") == "read list"
    assert await anonymous_access(node.url, f"{own_bucket}-b", "") == ""


@everyday
@shares_node
async def test_alias_is_set_only_once_the_store_accepts_the_key(node, mc):
    for words in (
        f"http://127.0.0.1:{free_port()} root {SECRET}",
        f"{node.url} root {SECRET}x",
        f"{node.url} x {SECRET}",
    ):
        assert (await mc(f"alias set a {words}"))[0] == 1
    assert (await mc(f"alias set a {node.cluster.url()} root {SECRET}"))[0] == 1
    code, _, err = await mc("ls a")
    assert (code, "no alias a" in err) == (1, True)
    assert (await mc(f"alias set a {node.url} limited {SECRET}"))[0] == 0
    assert (await mc(f"alias set a http://127.0.0.1:{free_port()} root {SECRET} --api S3v4"))[0] == 0


@everyday
@shares_node
@pytest.mark.parametrize("place", ["HOME", "TMPDIR"])
async def test_aliases_are_private_and_leave_the_real_configuration_alone(node, mc, tmp_path, monkeypatch, place):
    real = tmp_path / "HOME/.mc/config.json"
    real.parent.mkdir()
    real.write_text("mine")
    if place == "TMPDIR":
        monkeypatch.setenv("HOME", str(tmp_path / "missing"))
    for name, key in (("a", "limited"), ("b", "limited"), ("a", "root")):
        assert (await mc(f"alias set {name} {node.url} {key} {SECRET}"))[0] == 0
    assert [(await mc(f"mb -p {name}/of-{name}"))[0] for name in "ab"] == [0, 1]
    files = [path for path in tmp_path.rglob("*") if path.is_file() and path != real]
    assert [(path.parent.parent.name, stat.S_IMODE(path.stat().st_mode)) for path in files] == [(place, 0o600)] * 2
    assert real.read_text() == "mine"
    files[0].parent.chmod(0o777)
    for line in ("ls a", f"alias set a {node.url} root {SECRET}"):
        code, _, err = await mc(line)
        assert (code, "other users" in err) == (1, True)


@everyday
@shares_node
async def test_variable_overrides_the_alias_and_other_variables_have_no_effect(node, s3, mc, own_bucket, monkeypatch):
    monkeypatch.setenv("AWS_PROFILE", "missing")
    monkeypatch.setenv("http_proxy", f"http://127.0.0.1:{free_port()}")
    assert (await mc(f"alias set store {node.url} limited {SECRET}"))[0] == 0
    assert (await mc(f"mb store/{own_bucket}"))[0] == 0
    for broken in (f"http://root:{SECRET}", f"root:{SECRET}@host", node.url.replace("//", f"//a:b:{SECRET}\r@")):
        monkeypatch.setenv("MC_HOST_store", broken)
        assert (await mc("ls store"))[0] == 2


@everyday
@shares_node
async def test_mb_fails_for_an_existing_bucket_but_makes_the_others(s3, mc, own_bucket):
    assert (await mc(f"mb store/{own_bucket}"))[0] == 0
    code, out, err = await mc(f"mb store/{own_bucket} store/Not_Valid store/ other/a store/{own_bucket}-b")
    assert (code, out, len(err.splitlines())) == (1, f"Made store/{own_bucket}-b.\n", 4)
    assert (await mc(f"mb --ignore-existing store/{own_bucket} store/{own_bucket}-b"))[0] == 0
    assert (await mc(f"mb store/{own_bucket}/folder"))[0] == 0
    assert names_in((await mc(f"ls store/{own_bucket}"))[1]) == ["folder/"]


@everyday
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


@shares_node
async def test_ls_follows_pages(s3, mc, own_bucket):
    await s3.create_bucket(Bucket=own_bucket)
    keys = [f"{number:04}" for number in range(1001)]
    await asyncio.gather(*(s3.put_object(Bucket=own_bucket, Key=key) for key in keys))
    assert names_in((await mc(f"ls store/{own_bucket}"))[1]) == keys


@everyday
@shares_node
async def test_level_changes_only_its_own_prefix(node, s3, mc, own_bucket):
    arn = f"arn:aws:s3:::{own_bucket}"
    everyone = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject"}
    others = [
        everyone | {"Effect": "Deny", "Resource": f"{arn}/one/*", "Action": "s3:GetObjectVersion"},
        everyone | {"Principal": {"AWS": "limited"}, "Resource": f"{arn}/one/*"},
        everyone | {"Resource": f"{arn}/one/*", "Condition": {"StringEquals": {"aws:Referer": "mine"}}},
        everyone | {"Action": "s3:ListBucketVersions", "Resource": arn},
    ]
    shared = everyone | {"Resource": [f"{arn}/one/*", f"{arn}/two/*"]}
    await s3.create_bucket(Bucket=own_bucket)
    await s3.put_bucket_policy(Bucket=own_bucket, Policy=json.dumps({"Statement": [*others, shared]}))
    for folder in ("one/", "two/", ""):
        await s3.put_object(Bucket=own_bucket, Key=f"{folder}a")
    levels = {"public": "read list write delete", "download": "read list", "none": "", "upload": "write delete"}
    for level, allowed in (levels | {"private": ""}).items():
        code, _, err = await mc(f"anonymous set {level} store/{own_bucket}/one/")
        assert (code, "still allow" in err) == (0, not allowed)
        found = [await anonymous_access(node.url, own_bucket, folder) for folder in ("one/", "two/", "")]
        assert found == [allowed, "read", ""]
    assert (await mc(f"anonymous set none store/{own_bucket}/two/"))[0] == 0
    assert json.loads((await s3.get_bucket_policy(Bucket=own_bucket))["Policy"])["Statement"] == others


@everyday
@shares_node
async def test_none_removes_a_policy_that_becomes_empty(s3, mc, own_bucket):
    assert (await mc(f"anonymous set none store/{own_bucket}"))[0] == 1
    await s3.create_bucket(Bucket=own_bucket)
    for level in ("none", "public", "public", "none"):
        assert (await mc(f"anonymous set {level} store/{own_bucket}"))[::2] == (0, "")
    with pytest.raises(Exception, match="NoSuchBucketPolicy"):
        await s3.get_bucket_policy(Bucket=own_bucket)


@everyday
@shares_node
async def test_none_closes_the_listing_of_a_bucket_that_keeps_a_public_prefix(node, s3, mc, own_bucket):
    await s3.create_bucket(Bucket=own_bucket)
    for folder in ("open/", ""):
        await s3.put_object(Bucket=own_bucket, Key=f"{folder}a")
        assert (await mc(f"anonymous set download store/{own_bucket}/{folder}"))[0] == 0
    assert (await mc(f"anonymous set none store/{own_bucket}"))[0] == 0
    assert [await anonymous_access(node.url, own_bucket, folder) for folder in ("open/", "")] == ["read list", ""]


def grants_of(minio, bucket):
    """Return what a policy allows, however it is divided into statements."""
    try:
        statements = json.loads(minio.s3.get_bucket_policy(Bucket=bucket)["Policy"].replace(bucket, "B"))["Statement"]
    except minio.s3.exceptions.ClientError:
        return set()
    grants = set()
    for one in statements:
        conditions = [(name, value) for name, tests in one.get("Condition", {}).items() for value in tests["s3:prefix"]]
        grants.update(product(one["Action"], one["Resource"], conditions or [None]))
    return grants


@pytest.mark.parametrize(
    "steps",
    [
        "download: upload: public: private: public: none:",
        "download:a upload:a public:a none:a",
        "public:a/ download:b/ upload:c none:a/ none:c none:b/",
        "download:a/ download:b/ none: public: upload:a/",
    ],
)
async def test_levels_allow_what_those_of_minios_client_do(minio, mc, monkeypatch, steps):
    """In the third bucket the clients take turns, as when a policy has come with an old volume."""
    monkeypatch.setenv("MC_HOST_minio", minio.url.replace("//", f"//{minio.key_id}:{minio.secret}@"))
    theirs, ours, mixed = (minio.new_bucket() for _ in range(3))
    for number, step in enumerate(steps.split()):
        level, _, prefix = step.partition(":")
        for bucket, is_ours in ((theirs, False), (ours, True), (mixed, number >= 2)):
            line = f"anonymous set {level} minio/{bucket}/{prefix}"
            assert (await mc(line))[0] == 0 if is_ours else minio.mc(*line.split())
        assert grants_of(minio, ours) == grants_of(minio, mixed) == grants_of(minio, theirs), step


async def test_script_runs_against_a_minio_in_another_region(mc, tmp_path):
    with running_minio(_program("minio"), tmp_path, MINIO_SITE_REGION="eu-west-1") as minio:
        assert (await mc(f"alias set a {minio.url} {minio.key_id} {SECRET}"))[0] == 1
        script = f"alias set a {minio.url} {minio.key_id} {minio.secret}; ready a; mb a/one; mb -p a/one"
        for line in f"{script}; mb --region eu-west-1 a/two; anonymous set public a/one; ls a/one".split(";"):
            assert (await mc(line))[::2] == (0, ""), line
        assert names_in((await mc("ls a"))[1]) == ["one/", "two/"]


async def test_certificate_is_verified_unless_insecure(start_s3, mc, monkeypatch):
    server = await start_s3(has_tls=True)
    await server.client("root", rights=ALL_RIGHTS)
    line = f"alias set a {server.url} root {SECRET}"
    code, _, err = await mc(line)
    assert (code, "certificate" in err) == (1, True)
    assert (await mc(f"{line} --insecure"))[::2] == (0, "")
    assert (await mc("ls a"))[0] == 1
    monkeypatch.setenv("SSL_CERT_FILE", str(server.authority))
    assert (await mc("ls a"))[0] == 0


@pytest.fixture
async def answers(monkeypatch, mc):
    """Return a list of the answers that the alias `slow` gives in turn, before it lists one bucket."""
    waiting = []

    async def answer(request):
        match waiting.pop(0) if waiting else None:
            case status, code:
                body = f"<Error><Code>{code}</Code><Message>{len(waiting)} objects are left</Message></Error>"
                return web.Response(status=status, text=body if code else "")
            case "closed":
                request.transport.close()
        buckets = "<Buckets><Bucket><Name>old</Name></Bucket></Buckets>"
        return web.Response(text=f"<ListAllMyBucketsResult>{buckets}</ListAllMyBucketsResult>")

    async with RawTestServer(answer) as server:
        monkeypatch.setenv("MC_HOST_slow", f"http://root:{SECRET}@127.0.0.1:{server.port}")
        yield waiting


@everyday
async def test_command_waits_for_an_import_and_for_the_start_after_it(mc, answers):
    answers += [(503, "ImportUnderWay")] * 3 * store.RETRIES_MAX + ["closed", "closed", (503, "SlowDown")]
    code, out, err = await mc("ls slow")
    assert (code, names_in(out)) == (0, ["old/"])
    assert 3 < len(set(re.findall(r"\d+ objects are left", err))) < 20


@everyday
@pytest.mark.parametrize(
    ("first", "then", "tries"),
    [
        ((503, "SlowDown"), (503, "SlowDown"), 61),
        ((503, "ImportUnderWay"), "closed", 62),
        ((500, "InternalError"), (503, "ImportUnderWay"), 1),
        ("closed", "closed", 6),
    ],
)
async def test_other_failures_end_the_command(mc, answers, first, then, tries):
    answers += [first] + [then] * 99
    assert (await mc("ls slow"))[:2] == (1, "")
    assert 100 - len(answers) == tries


@everyday
async def test_ready_waits_for_the_probe_or_for_an_answer_of_s3(mc, answers, monkeypatch):
    monkeypatch.setattr(commands, "READY_TRIES_MAX", 4)
    for last, code in (((200, ""), 0), ((403, "AccessDenied"), 0), ((503, ""), 1)):
        answers += ["closed", (503, ""), (404, ""), last]
        assert ((await mc("ready slow"))[0], answers) == (code, [])


@everyday
@pytest.mark.parametrize(
    ("line", "advice"),
    [
        ("", "dynafs --help"),
        (SECRET, "dynafs --help"),
        (f"-q admin user add slow app {SECRET}", "dynafs key create"),
        ("cp file slow/a", "dynafs put"),
        ("mirror folder slow/a", "dynafs sync"),
        ("mb --with-lock slow/a", "dynafs object-lock"),
        ("mb", "ALIAS/BUCKET"),
        ("ls -p slow", "dynafs ls"),
        ("ls /data", "dynafs ls"),
        (f"ls http://root:{SECRET}@host/a", "dynafs ls"),
        ("anonymous set-json file slow/a", "dynafs policy"),
        ("anonymous set everything slow/a", "download|upload"),
        (f"alias set a http://host {SECRET}", "ALIAS URL KEY SECRET"),
        (f"alias set a http://host root -{SECRET}", "begins with a dash"),
        (f"alias set a {SECRET} root http://host", "HOST[:PORT]"),
        (f"alias set a http://127.0.0.1:99999 root {SECRET}", "HOST[:PORT]"),
        (f"alias set ../a http://host root {SECRET} --api S3v4", "begins with a letter"),
        (f"alias set a http://host root half {SECRET}", "S3v4 or S3v2"),
    ],
)
async def test_anything_else_is_refused_with_advice(mc, answers, line, advice):
    answers.append((500, "Untouched"))
    code, out, err = await mc(line.replace("host", f"127.0.0.1:{free_port()}"))
    assert (code, out, len(answers)) == (2, "", 1)
    assert "not MinIO's client" in err
    assert advice in err


def test_advice_names_commands_that_exist():
    page = commands_page()
    for command in re.findall(r"dynafs(?: (?!and|for|or)[a-z-]+)+", " , ".join(_INSTEAD.values())):
        assert f"`{command}" in page
