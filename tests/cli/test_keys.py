"""`dynafs key` and `dynafs share` against a node that needs a key."""

import json
import shlex
from pathlib import Path
from urllib.parse import quote

import pytest
from aiohttp import ClientSession, CookieJar

from dynafs.api.spec import KeySpec, Spec
from dynafs.client import DynafsClient
from tests.support.cli.in_process import dynafs

TOKEN = "a-token-of-good-length"


@pytest.fixture
async def guarded(make_cluster) -> str:
    """Return the URL of a node that needs a key, with the file photos/a."""
    cluster = make_cluster(count=1, n=1, r=1, w=1, http={"token": TOKEN})
    await cluster.launch("n1")
    async with DynafsClient(cluster.url(), TOKEN) as client:
        await client.put("photos", "a", b"a lake")
    return cluster.url()


async def contents(url: str, path: str, token: str) -> bytes:
    async with DynafsClient(url, token) as client:
        return await client.get("photos", path)


async def test_a_key_is_made_used_changed_and_revoked(guarded: str) -> None:
    """The line on standard output exports a token that works, with the rights it was given and no others."""
    code, out, err = await dynafs(
        "key", "create", "backup", "--allow", "photos=read", "--expires", "30d", "--token", TOKEN, url=guarded
    )
    assert code == 0, err
    command, assignment = shlex.split(out)
    name, _, token = assignment.partition("=")
    assert (command, name, token in err) == ("export", "DYNAFS_TOKEN", False)
    key_id = token.partition(".")[0]
    assert await contents(guarded, "a", token) == b"a lake"
    code, _, err = await dynafs("rm", "photos/a", "--token", token, url=guarded)
    assert code == 1, err
    owner = ("--token", TOKEN)
    code, out, _ = await dynafs("key", "allow", key_id, "photos", "write", *owner, url=guarded)
    assert (code, "photos: read,write" in out) == (0, True)
    code, out, _ = await dynafs("key", "allow", key_id, "inspect", *owner, url=guarded)
    assert (code, "cluster: inspect" in out) == (0, True)
    code, out, _ = await dynafs("key", "deny", key_id, "photos", "write", "--json", *owner, url=guarded)
    assert json.loads(out)["grants"] == {"photos": ["read"]}
    code, out, _ = await dynafs("key", "expire", key_id, "never", *owner, url=guarded)
    assert "expires  never" in out
    code, out, _ = await dynafs("key", "list", *owner, url=guarded)
    assert (key_id in out, "backup" in out, token in out) == (True, True, False)
    assert (await dynafs("key", "revoke", key_id, "--yes", *owner, url=guarded))[0] == 0
    assert (await dynafs("key", "show", key_id, *owner, url=guarded))[0] == 1


async def test_missing_and_wrong_keys_are_explained(guarded: str) -> None:
    """The command names its own option, not only the header."""
    for arguments in (("ls",), ("ls", "--token", "wrong")):
        code, _, err = await dynafs(*arguments, url=guarded)
        assert (code, "use --token or set DYNAFS_TOKEN" in err) == (1, True), err
    assert "`dynafs credentials --data DIR`" in (await dynafs("ls", url=guarded))[2].splitlines()[0]


async def test_token_comes_from_a_file(guarded: str, tmp_path: Path) -> None:
    """So that neither the arguments nor the environment of a process show it."""
    file = tmp_path / "token"
    file.write_text(f"{TOKEN}\n")
    code, out, err = await dynafs("ls", "photos", "--token", f"@{file}", url=guarded)
    assert (code, "a" in out) == (0, True), err
    code, _, err = await dynafs("--token", f"@{tmp_path}/none", "ls", "photos", url=guarded)
    assert (code, "cannot be read: No such file" in " ".join(err.split())) == (2, True), err


async def test_links_read_and_store_one_file(guarded: str, session: ClientSession) -> None:
    """Without a key, for the method that they were made for."""
    code, out, err = await dynafs("share", "photos/a", "--expires", "15m", "--token", TOKEN, url=guarded)
    assert code == 0, err
    async with session.get(out.strip()) as response:
        assert await response.read() == b"a lake"
    async with session.put(out.strip(), data=b"x") as response:
        assert response.status in (401, 403)
    _, out, err = await dynafs("share", "photos/later", "--token", TOKEN, url=guarded)
    assert "no object photos/later yet" in err
    async with session.get(out.strip()) as response:
        assert response.status == 404
    _, out, _ = await dynafs("share", "photos/new file", "--put", "--token", TOKEN, url=guarded)
    async with session.put(out.strip(), data=b"a hill") as response:
        assert response.status == 201
    assert await contents(guarded, "new file", TOKEN) == b"a hill"


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (("key", "create", "x", "--allow", "photos"), "write BUCKET=PERMISSIONS"),
        (("key", "create", "x", "--allow", "photos=raed"), "use get, list, read, write, purge, admin, create"),
        (("key", "create", "x", "--expires", "soon"), "--expires: 'soon' is not a valid time; write 2h, 3d"),
        (("key", "allow", "some-key", "photos"), "use inspect, operate"),
        (("share", "photos/a", "--expires", "8d"), "at most 7d"),
        (("share", "photos"), "name an object as BUCKET/PATH"),
    ],
)
async def test_what_makes_no_sense_is_wrong_usage(arguments: tuple[str, ...], message: str) -> None:
    """Exit code 2 and the fix, before any request."""
    code, _, err = await dynafs(*arguments, url="http://127.0.0.1:1")
    assert (code, message in err) == (2, True), err


async def test_ids_and_secrets_of_other_stores_work_as_token_link_and_session(guarded):
    secrets = {"ann": "lee@example.com.x", "ann.lee@example.com": "8 ch.ars", "ci+1": "12345678"}
    keys = {key_id: KeySpec(secret=secret, grants={"photos": ("read",)}) for key_id, secret in secrets.items()}
    async with DynafsClient(guarded, TOKEN) as operator:
        outcome = await operator.apply_spec(Spec(access_keys=keys))
    assert [one.at[1] for one in outcome.warnings] == ["ann.lee@example.com", "ci+1"]
    for key_id, secret in secrets.items():
        _, link, err = await dynafs("share", "photos/a", "--token", f"{key_id}.{secret}", url=guarded)
        assert f"key={quote(key_id)}&" in link, err
        async with ClientSession(cookie_jar=CookieJar(unsafe=True, quote_cookie=False)) as browser:
            assert await (await browser.get(link.strip())).read() == b"a lake"
            await browser.post(f"{guarded}/v1/session", json={"id": key_id, "secret": secret})
            assert await (await browser.get(f"{guarded}/v1/files/photos/a")).read() == b"a lake"
    assert (await dynafs("ls", "photos", "--token", "ann.lee@example.com.ars", url=guarded))[0] == 1
