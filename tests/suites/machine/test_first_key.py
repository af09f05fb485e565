"""What S3 answers before the first key exists, and what becomes of credentials that the variables no longer name."""

import asyncio

import aiohttp
import pytest

from tests.support.s3_logins import FIRST, SECOND, SECRET_CHANGED, s3_status
from tests.support.waiting import until_equal

#: Holds up the creation of keys, in every node.
SLOW_KEYS = """
import asyncio, os, sys
if "serve" in sys.orig_argv:
    from dynafs.objects.catalog.access_keys import AccessKeys
    store = AccessKeys.store
    async def later(*words):
        while not os.path.exists({gate!r}):
            await asyncio.sleep(0.02)
        await store(*words)
    AccessKeys.store = later
"""


def declare(box, login, **more):
    box.variables |= {"DYNAFS_ACCESS_KEY_ID": login[0], "DYNAFS_SECRET_ACCESS_KEY": login[1], **more}


@pytest.mark.parametrize("count", [1, 2], ids=["one disk", "two disks"])
async def test_s3_answers_503_until_the_key_and_the_buckets_exist(box, tmp_path, count):
    declare(box, FIRST, DYNAFS_BUCKETS="photos")
    gate = tmp_path / "gate"
    box.customize(SLOW_KEYS.format(gate=str(gate)))
    await box.start([tmp_path / name for name in "ab"[:count]], event="node.started")
    await box.logged("node.started", count)
    async with aiohttp.request("GET", f"http://127.0.0.1:{box.s3_port}/minio/health/live") as response:
        assert response.status == 200
    requests = [("GET", "/"), ("GET", "/photos/a"), ("PUT", "/photos/a"), ("PUT", "/other")] * 2
    assert set(await asyncio.gather(*(s3_status(box.s3_port, FIRST, *one) for one in requests))) == {503}
    gate.touch()
    seen = set()
    while 200 not in seen:
        seen |= set(await asyncio.gather(*(s3_status(box.s3_port, FIRST, "PUT", "/photos/a") for _ in range(8))))
        assert seen <= {200, 503}


@pytest.mark.parametrize(
    ("second", "command", "stdin"),
    [(SECOND, f"key revoke {FIRST[0]}", ""), (SECRET_CHANGED, f"key set-secret --secret-stdin {FIRST[0]}", "secret")],
    ids=["both", "only the secret"],
)
async def test_status_names_earlier_credentials_until_its_command_ends_them(box, tmp_path, second, command, stdin):
    for login in (FIRST, second):
        await box.stop()
        declare(box, login)
        await box.start([tmp_path / "a"], event="node.login")
        assert ("still works" in (await box.run("status"))[1]) == (login == second)
    assert await s3_status(box.s3_port, FIRST) == 200
    assert f"`dynafs {command}`" in " ".join((await box.run("status"))[1].split())
    await box.ok(*command.split(), *([] if stdin else ["--yes"]), data=second[1].encode())
    assert "still works" not in await box.ok("status")
    await until_equal([403, 200], lambda: asyncio.gather(s3_status(box.s3_port, FIRST), s3_status(box.s3_port, second)))


@pytest.mark.parametrize("command", ["key revoke {} --yes", "key expire {} now"])
async def test_status_does_not_advise_revoking_the_only_key_that_works(box, tmp_path, command):
    for login in (FIRST, SECOND, FIRST):
        await box.stop()
        declare(box, login)
        await box.start([tmp_path / "a"], event="node.login")
        if login == SECOND:
            await box.ok(*command.format(FIRST[0]).split())
    assert "key revoke" not in (await box.run("status"))[1]


async def test_status_accepts_a_generated_key_and_variables_that_were_removed(box, tmp_path):
    for login in (("", ""), FIRST, ("", "")):
        await box.stop()
        declare(box, login)
        await box.start([tmp_path / "a"], event="node.login")
        assert "still works" not in await box.ok("status")


async def test_serve_names_what_was_meant_for_minio_and_keeps_its_defaults(box, tmp_path):
    (tmp_path / "a/photos").mkdir(parents=True)
    box.variables |= {"MINIO_ROOT_USER": FIRST[0], "MINIO_ROOT_PASSWORD": FIRST[1], "MINIO_SECRET_KEY_FILE": "x"}
    await box.start([tmp_path / "a"], event="node.login")
    reasons = " ".join(one["reason"] for one in box.events("node.variable_ignored"))
    assert "MINIO_ROOT_USER is ignored; set DYNAFS_ACCESS_KEY_ID, or start with `dynafs minio server`" in reasons
    assert "MINIO_SECRET_KEY_FILE is ignored; set DYNAFS_SECRET_ACCESS_KEY_FILE" in reasons
    assert ["photos in DYNAFS_BUCKETS" in one["reason"] for one in box.events("node.folder_ignored")] == [True]
    assert FIRST[1] not in box.log.read_text()
    assert await s3_status(box.s3_port, FIRST) == 403
