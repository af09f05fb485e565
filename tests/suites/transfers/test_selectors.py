"""An option of fsspec that selects data is honoured or refused, and others are still ignored."""

import io
import pickle
from asyncio import to_thread
from functools import partial

import fsspec
import pytest

from dynafs.filesystem import DynafsFileSystem
from tests.support.fsspec_coroutines import sign
from tests.support.local_cluster import LocalCluster, shares_cluster

pytestmark = shares_cluster

OLD, NEW = b"old contents", b"new"
HARMLESS = {"version_id": None, "versions": False, "start": 0, "refresh": True, "ContentType": "a/b"}


def read(fs, name, **options):
    with fs.open(name, **options) as opened:
        reopen, (_, *state) = opened.__reduce__()
    with reopen(fs, *pickle.loads(pickle.dumps(state))) as copy:
        return copy.read()


def downloaded(fs, name, **options):
    fs.get_file(name, file := io.BytesIO(), **options)
    return file.getvalue()


def copied(fs, name, **options):
    fs.copy(name, f"{name}-copy", **options)
    return fs.cat(f"{name}-copy")


READS = {
    "open": read,
    "get_file": downloaded,
    "copy": copied,
    "info": lambda fs, name, **options: {len(OLD): OLD, len(NEW): NEW}[fs.info(name, **options)["size"]],
}
OTHERS = {
    **{call: (call,) for call in ("ls", "find", "du", "rm", "rm_file", "touch")},
    "mv": ("mv", "plain/moved"),
    "pipe": ("pipe", b"x"),
    "recursive copy": ("copy", "plain/copied", True),
}


async def two_versions(ways, path):
    old = await ways.direct.put("versioned", path, OLD)
    await ways.direct.put("versioned", path, NEW)
    return f"versioned/{path}", old


@pytest.mark.parametrize("call", READS)
async def test_reads_return_the_version_or_fail(ways, call):
    name, old = await two_versions(ways, call)
    run = partial(to_thread, READS[call], ways.fs, name)
    assert await run(**HARMLESS) == NEW
    assert await run(version_id=old.version_id) == OLD
    for option, value in {"at": "1h", "VersionId": old.version_id, "version": old.version, "end": 0}.items():
        with pytest.raises(OSError, match=option):
            await run(**{option: value})
    await ways.direct.purge("versioned", call, old.version_id)
    with pytest.raises(FileNotFoundError):
        await run(version_id=old.version_id)


async def test_ranges_count_within_the_version(ways):
    name, old = await two_versions(ways, "ranges")
    found = await to_thread(ways.fs.cat_ranges, [name, name], [-5, 1], [None, -2], version_id=old.version_id)
    assert found == [OLD[-5:], OLD[1:-2]]


@pytest.mark.parametrize("call", OTHERS)
async def test_other_calls_refuse_a_version(ways, call):
    name, old = await two_versions(ways, call)
    method, *arguments = OTHERS[call]
    run = partial(to_thread, getattr(ways.fs, method), name, *arguments)
    with pytest.raises(OSError, match="option version_id"):
        await run(version_id=old.version_id)
    assert await ways.direct.get("versioned", call) == NEW
    await run(**HARMLESS)


async def test_storage_options_cannot_select_a_version(ways):
    with pytest.raises(OSError, match="option version_id"):
        await to_thread(fsspec.open, "dynafs://versioned/f", url=ways.link.url, version_id="null")


async def test_appending_does_not_replace(ways):
    name, _ = await two_versions(ways, "log")
    with pytest.raises(OSError, match="appended"):
        await to_thread(ways.fs.pipe_file, name, b"more", mode="append")
    assert await ways.direct.get("versioned", "log") == NEW


@pytest.mark.parametrize("maxdepth", [None, 2])
async def test_find_keeps_to_its_prefix(ways, maxdepth):
    for path in ("top/a/x", "top/b/a"):
        await ways.direct.put("plain", path, b"")
    assert await to_thread(ways.fs.find, "plain/top", maxdepth, prefix="a") == ["plain/top/a/x"]


async def test_a_signed_url_reads_the_version(ways, session, tmp_path):
    """It has a node of its own, because signing takes a key."""
    token = "a-token-of-good-length"
    node = LocalCluster(tmp_path, count=1, n=1, r=1, w=1, http={"token": token})
    await node.launch("n1")
    fs = DynafsFileSystem(node.url(), token, asynchronous=True, skip_instance_cache=True)
    try:
        client = await fs.session.open("demo")
        await client.make_bucket("demo")
        await client.set_versioning("demo", "enabled")
        old = await client.put("demo", "f", OLD)
        await client.put("demo", "f", NEW)
        for version_id, contents in ((old.version_id, OLD), (None, NEW)):
            async with session.get(await sign(fs, "demo/f", version_id=version_id)) as response:
                assert await response.read() == contents
    finally:
        await fs.aclose()
        await node.stop()


@pytest.mark.parametrize(
    "condition",
    [{"IfMatch": "other"}, {"IfNoneMatch": "*"}, {"is_new": True}, {"s3_additional_kwargs": {"IfMatch": "x"}}],
)
async def test_conditions_are_refused(ways, condition):
    name, _ = await two_versions(ways, "guarded")
    for method, *arguments in (("pipe", b"x"), ("open", "wb"), ("rm",), ("cat",)):
        with pytest.raises(OSError, match="does not support the option"):
            await to_thread(getattr(ways.fs, method), name, *arguments, **condition)
    assert await to_thread(ways.fs.cat, name, s3_additional_kwargs={"ACL": "private"}) == NEW


async def test_cat_refuses_what_it_would_ignore_even_if_it_omits_errors(ways):
    name, old = await two_versions(ways, "deep/down/f")
    cat = partial(to_thread, ways.fs.cat, on_error="omit")
    for path, is_recursive in (("versioned/deep", True), (["versioned/deep/**"], False)):
        with pytest.raises(OSError, match="option maxdepth"):
            await cat(path, is_recursive, maxdepth=1)
    with pytest.raises(OSError, match="option at"):
        await cat([name], at="1h")
    assert await cat([name], maxdepth=1, version_id=old.version_id, start=1, end=3) == {name: OLD[1:3]}
