"""`dynafs share` with folders."""

import json

import pytest

from dynafs.client import DynafsClient
from tests.support.cli.in_process import dynafs
from tests.support.contract.visitors import Visitor

TOKEN = "a-token-of-good-length"


@pytest.fixture
async def run(make_cluster):
    """Return a function that runs a command at a node with the files photos/trip/a and photos/other/a."""
    cluster = make_cluster(count=1, n=1, r=1, w=1, http={"token": TOKEN})
    await cluster.launch("n1")
    async with DynafsClient(cluster.url(), TOKEN) as client:
        for folder in ("trip", "other"):
            await client.put("photos", f"{folder}/a", b"a lake")
    return lambda *arguments: dynafs(*arguments, "--token", TOKEN, url=cluster.url())


async def test_links_are_made_listed_and_revoked(run):
    code, out, err = await run("share", "photos/trip/")
    reader = Visitor("", out.strip())
    assert (code, await reader.names(), "can download photos/trip/ until" in err) == (0, ["a"], True)
    made = json.loads((await run("share", "s3://photos/in/", "--upload", "--total", "2KiB", "--json"))[1])
    assert (await Visitor("", made["url"]).put("b", b"x" * 1024)).status == 204

    assert len((await run("share", "--list"))[1].splitlines()) == 2
    listed = (await run("share", "--list", "photos/in/"))[1]
    assert listed.startswith(f"{made['id']}  photos/in/  upload (1.0 KiB of 2.0 KiB used), by token, until")
    assert "2 links" in (await run("public", "close"))[2]
    for given in (made["id"], out.strip()):
        assert (await run("share", "--revoke", given))[0] == 0
    assert (await reader.open(), (await run("share", "--list"))[1]) == (401, "")
    assert "links" not in (await run("public", "list"))[2]


@pytest.mark.parametrize("target", ["photos/trip/", "photos/trip/a"])
async def test_a_link_on_loopback_comes_with_a_warning(run, target):
    code, _, err = await run("share", target)
    assert (code, "only this machine can open" in err) == (0, True)


async def test_no_link_is_printed_that_finds_nothing(run):
    code, out, err = await run("share", "photos/trip")
    assert (code, out, "dynafs share photos/trip/" in " ".join(err.split())) == (2, "", True)
    for target in ("photos/tri/", "missing/"):
        code, out, err = await run("share", target)
        assert (bool(code), out, "not found" in err) == (True, "", True)


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ((), "or a folder as BUCKET/FOLDER/"),
        (("photos",), "the whole bucket as photos/"),
        (("photos/a", "--upload"), "the name of a folder ends with a slash"),
        (("photos/a/", "--put"), "--put does not go with a folder"),
        (("photos/a/", "--total", "1G"), "--total goes with --upload"),
        (("photos/a/", "--upload", "--total", "0"), "at least one byte"),
        (("photos/a/", "--upload", "--total", "much"), "--total"),
        (("photos/a/", "--expires", "11y"), "at most 3650d"),
        (("photos/a/", "--revoke", "x"), "does not go with --revoke"),
        (("--list", "--upload"), "does not go with --list"),
    ],
)
async def test_wrong_usage_is_named_before_any_request(arguments, message):
    code, _, err = await dynafs("share", *arguments, url="http://127.0.0.1:1")
    assert (code, message in " ".join(err.split())) == (2, True), err
