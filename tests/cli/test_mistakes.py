"""Ordinary mistakes that succeed say what they did, and those that fail say what would work."""

import json

import pytest
from aiohttp import ClientSession

from tests.support.cli.in_process import dynafs

TOKEN = "a-token-of-good-length"
SECRET = "a-secret-of-good-length"


@pytest.fixture
async def url(make_cluster):
    cluster = make_cluster(count=1, n=1, r=1, w=1, http={"token": TOKEN})
    await cluster.launch("n1")
    return cluster.url()


@pytest.fixture
async def run(url):
    async def run(line, *, code=0, token=TOKEN, data=""):
        found, out, err = await dynafs("--token", token, *line.split(), url=url, data=data.encode())
        assert found == code, err
        return out, err

    await run("mb demo")
    return run


async def new_token(run, arguments):
    made = json.loads((await run(f"key create {arguments} --json"))[0])
    return f"{made['key']['id']}.{made['secret']}"


async def test_a_write_says_that_it_created_its_bucket(run, tmp_path):
    (folder := tmp_path / "local").mkdir()
    assert (await run(f"sync {folder} s3://unused"))[1] == ""
    (file := folder / "a").write_text("a")
    assert (await run(f"put {file} dmeo/"))[1] == "note: created the bucket dmeo; did you mean demo?\n"
    assert (await run(f"put {file} dmeo/"))[1] == ""
    assert (await run(f"sync -n {folder} s3://synced"))[1] == "note: would create the bucket synced\n"
    for line in f"sync {folder} s3://synced", "cp dmeo/a copied/", "mv dmeo/a moved/", "lock locks/a -- true":
        assert "created the bucket" in (await run(line))[1], line
    assert "created" not in (await run(f"put {folder}/none failed/", code=2))[1]
    camera = await new_token(run, "camera --allow dem*=write")
    assert (await run(f"put {file} demi/", token=camera))[1] == "note: created the bucket demi\n"


async def test_a_stranger_does_not_learn_which_buckets_exist(run, url):
    token = await new_token(run, "app --allow other=read")
    for headers in {}, {"Authorization": f"Bearer {token}"}:
        async with ClientSession() as http, http.get(f"{url}/v1/session?bucket=demo", headers=headers) as response:
            assert (response.status, "has_bucket" in await response.json()) == (200, False)


async def test_permissions_on_a_missing_bucket_get_a_warning(run):
    """Also for an operator who may list no bucket."""
    operator = await new_token(run, "operator --cluster operate")
    statement = {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::dem0/*"}
    for line, data in (
        ("key create app --allow dem0=read --allow demo=read --allow logs-*=read --allow own=create", ""),
        ("key allow anonymous dem0/folder get", ""),
        ("key policy set operator -", json.dumps({"Version": "2012-10-17", "Statement": [statement]})),
    ):
        out, err = await run(line, data=data, token=operator)
        assert "warning: there is no bucket dem0; did you mean demo?" in err
        assert (out + err).count("no bucket") == 1
    assert "no bucket" not in (await run("key allow app demo write"))[1]
    spec = '[buckets.logs]\n[keys.anonymous.grants]\n"logs/a" = ["get"]\n"lgos/a" = ["get"]\n'
    _, err = await run("apply -f -", data=spec)
    assert (err.count("no bucket"), "lgos; did you mean logs?" in err) == (1, True)


async def test_commands_take_the_name_of_a_key(run):
    first = (await new_token(run, "app")).partition(".")[0]
    for line in "allow app demo read", "check app read demo", "deny app demo read", "end-sessions app", "show app":
        assert first in (await run(f"key {line}"))[1]
    assert "did you mean app?" in (await run("key show apq", code=1))[1]
    second = (await new_token(run, "app")).partition(".")[0]
    assert ", ".join(sorted([first, second])) in (await run("key revoke app --yes", code=2))[1]
    await run("key create Zoë's --id app")
    assert (await run("key show app"))[0].startswith("app  Zoë's")
    assert json.loads((await run("key revoke Zoë's --yes --json"))[0]) == {"revoked": "app"}


async def test_a_secret_is_chosen_and_changed(run, url, tmp_path):
    await run("key create app --id app --secret-stdin", data="short\n", code=2)
    _, err = await run("key create app --id app --cluster operate --secret-stdin", data="minioadmin\n")
    assert ("easier to guess" in err, "minioadmin" in err) == (True, False)
    await run("key set-secret app", data=SECRET, code=2)
    (file := tmp_path / "secret").touch(0o600)
    file.write_text(f"{SECRET}\n")
    said = "".join(await run(f"key set-secret app --secret-file {file}", token="app.minioadmin"))
    assert ("easier to guess" in said, SECRET in said) == (False, False)
    await run("key list", token="app.minioadmin", code=1)
    token = (await run("key set-secret app --generate", token=f"app.{SECRET}"))[0].strip().partition("=")[2]
    for when, code in ("now", 1), ("never", 0):
        await run(f"key expire app {when}")
        await run("key list", token=token, code=code)
    assert "without a secret" in (await run("key set-secret anonymous --generate", code=1))[1]
    async with ClientSession(headers={"Authorization": f"Bearer {TOKEN}"}) as http, http.get(f"{url}/v1/audit") as log:
        assert ("/app/secret" in await log.text(), SECRET in await log.text()) == (True, False)


async def test_a_short_first_secret_gets_the_same_warning(tmp_path, monkeypatch):
    monkeypatch.setenv("DYNAFS_ACCESS_KEY_ID", "minioadmin")
    monkeypatch.setenv("DYNAFS_SECRET_ACCESS_KEY", "minioadmin")
    code, _, err = await dynafs("config", "check", "--data", tmp_path / "data")
    assert (code, "DYNAFS_SECRET_ACCESS_KEY: a secret of fewer than 16" in err) == (0, True), err


async def test_a_wrong_choice_names_the_valid_ones(run, url):
    spec = '[buckets.a]\nversioning = "always"\n[buckets.b]\nversioning = "enable"\n[keys.app]\ngrants.a = ["rw"]\n'
    _, err = await run("apply -f -", data=spec, code=2)
    assert (err.count('"enabled"'), err.count('"read" or "write"')) == (2, 1), err
    async with (
        ClientSession(headers={"Authorization": f"Bearer {TOKEN}"}) as http,
        http.post(f"{url}/v1/keys", json={"rights": ["root"]}) as response,
    ):
        assert 'use "inspect" or "operate"' in (await response.json())["error"]["message"]
