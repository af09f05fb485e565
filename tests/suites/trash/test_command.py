"""`dynafs trash` and its routes, on three real nodes."""

import json
import os
import re
from contextlib import AsyncExitStack

import pytest

from dynafs.api.spec import BucketSpec, Spec
from dynafs.client import DynafsClient
from dynafs.objects.past import control
from tests.support.cli.in_process import dynafs
from tests.support.history import code_of
from tests.support.local_cluster import shares_cluster
from tests.support.recovery.references import QUICK, SINGLE
from tests.support.waiting import until

TOKEN = "a-token-for-these-tests-only"
DAY_S = 86_400


async def deleted(client, bucket):
    return [one.path async for one in client.list(bucket, deleted=True)]


async def trashed(client, bucket, *paths):
    for path in paths:
        await client.put(bucket, path, bytes(2048))
        await client.delete(bucket, path)


@shares_cluster
async def test_the_trash_is_shown_and_its_time_changed(cluster, own_bucket):
    async def trash(*arguments, answer=None):
        return await dynafs("trash", own_bucket, *arguments, url=cluster.url(), data=answer)

    async with DynafsClient(cluster.url("n2")) as client:
        await trashed(client, own_bucket, "a")
        code, shown, _ = await trash()
        assert code == 0
        assert "keep      3d (default)\nsize      2.0 KiB  (at most 256.0 MiB)\ncomplete  since 20" in shown
        assert "because" not in shown
        assert "keep      7d\n" in (await trash("--keep", "1w"))[1]
        assert re.search(rf"\n{own_bucket} +7d +2.0 KiB", (await dynafs("trash", url=cluster.url()))[1])

        assert "That permanently erases" in (await trash("--keep", "default", "--dry-run"))[1]
        code, _, asked = await trash("--keep", "off", answer=b"n\n")
        assert code == 1
        assert "permanently erases all that it holds (2.0 KiB)" in asked
        assert (await trash("--keep", "1h"))[0] == 2
        assert ((await client.trash(own_bucket)).keep_s, await deleted(client, own_bucket)) == (7 * DAY_S, ["a"])

        assert "keep      off\n" in (await trash("--keep", "off", answer=b"y\n"))[1]
        found = json.loads((await trash("--keep", "default", "--json"))[1])
        assert (found["keep_s"], found["is_default"]) == (3 * DAY_S, True)
        await trashed(client, own_bucket, "b")
        assert await deleted(client, own_bucket) == ["b"]


@shares_cluster
async def test_emptying_asks_first_and_erases_only_its_path(cluster, own_bucket):
    async def empty(path, *arguments, answer=None):
        return await dynafs("trash", f"{own_bucket}/{path}", "--empty", *arguments, url=cluster.url(), data=answer)

    async with DynafsClient(cluster.url("n2")) as client:
        await trashed(client, own_bucket, "a", "a/1", "a/2", "ab")
        amount = f"2 versions (4.0 KiB) of a/ from the trash of {own_bucket}"
        assert await empty("a/", "--dry-run") == (0, f"would permanently erase {amount}\n", "")
        code, _, asked = await empty("a/", answer=b"n\n")
        assert (code, f"Permanently erase {amount}?" in asked) == (1, True)
        assert await deleted(client, own_bucket) == ["a", "a/1", "a/2", "ab"]

        assert (await empty("a/", answer=b"y\n"))[:2] == (0, f"permanently erased {amount}\n")
        assert await deleted(client, own_bucket) == ["a", "ab"]
        assert json.loads((await empty("a", "--yes", "--json"))[1])["versions"] == 1
        assert await deleted(client, own_bucket) == ["ab"]
        assert "because an operator has emptied it" in (await dynafs("trash", own_bucket, url=cluster.url()))[1]
        assert (await empty("", "--yes"))[0] == 0
        await trashed(client, own_bucket, "later")
        assert await deleted(client, own_bucket) == ["later"]


@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        ("b --keep 0s", "write off, default, or whole seconds"),
        ("b --keep 3651d", "from 1s to 3650d"),
        ("b --keep forever", "write off, default"),
        ("b --keep 7", "write a duration"),
        ("b/path --keep 1d", "only --empty takes a path"),
        ("b --keep 1d --empty", "use one of them"),
        ("--empty --yes", "name a bucket"),
        ("/path --empty --yes", "name a bucket"),
        ("b --dry-run", "needs --empty or --keep"),
    ],
)
@shares_cluster
async def test_bad_arguments_are_usage_errors(cluster, arguments, error):
    code, _, shown = await dynafs("trash", *arguments.split(), url=cluster.url())
    assert (code, error in shown) == (2, True), shown


@shares_cluster
async def test_the_longest_paths_fill_the_list_of_emptied_ones(cluster, own_bucket, monkeypatch):
    monkeypatch.setattr(control, "ERASED_PATHS_MAX", 3)
    async with DynafsClient(cluster.url()) as client:
        paths = [f"{number:04}" + "\x01" * 1020 for number in range(4)]
        await trashed(client, own_bucket, paths[0], paths[-1])
        for path in paths[:-1]:
            await client.empty_trash(own_bucket, path)
        assert await code_of(client.empty_trash(own_bucket, paths[-1])) == "bucket_state_invalid"
        assert await deleted(client, own_bucket) == paths[-1:]
        for path in ("x" * 1025, "a\0b"):
            assert await code_of(client.empty_trash(own_bucket, path)) == "name_invalid"
        await client.empty_trash(own_bucket)
        assert await code_of(client.empty_trash("missing")) == "not_found"


async def test_specs_carry_an_own_time_and_never_lose_it_by_omission(make_cluster, tmp_path):
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start()

    async def apply(line, *arguments, answer=None):
        (tmp_path / "spec.toml").write_text(f"[buckets.demo]\n{line}\n")
        code, *texts = await dynafs("apply", "-f", tmp_path / "spec.toml", *arguments, url=cluster.url(), data=answer)
        return code, "".join(texts)

    async with DynafsClient(cluster.url()) as client:
        assert (await apply('trash_keep = "1w"'))[0] == 0
        await trashed(client, "demo", "a")
        assert 'trash_keep = "7d"' in (await dynafs("export", url=cluster.url()))[1]
        assert await apply('trash_keep = "168h"') == (0, "no changes\n")
        assert "kept without --prune: buckets.demo.trash_keep" in (await apply(""))[1]
        assert 'is kept; to remove it, set it to "default"' in (await apply("", "--prune", "--yes"))[1]
        assert (await apply('trash_keep = "soon"'))[0] == 2
        assert "permanently erases all that is in the trash" in (await apply("trash_keep = false", "--dry-run"))[1]
        code, shown = await apply('trash_keep = "7s"', answer=b"")
        assert (code, "in scripts, add --yes" in shown) == (2, True)
        code, shown = await apply('trash_keep = "off"', answer=b"n\n")
        assert (code, "permanently erases" in shown) == (1, True)
        assert ((await client.trash("demo")).keep_s, await deleted(client, "demo")) == (7 * DAY_S, ["a"])

        assert (await apply('trash_keep = "default"', answer=b"y\n"))[0] == 0
        assert "trash_keep" not in (await dynafs("export", url=cluster.url()))[1]
        assert (await apply('trash_keep = "off"', "--yes"))[0] == 0
        assert 'trash_keep = "off"' in (await dynafs("export", url=cluster.url()))[1]


async def test_admins_see_and_lengthen_and_only_operators_erase(make_cluster):
    cluster = make_cluster(count=1, n=1, r=1, w=1, http={"token": TOKEN})
    await cluster.launch("n1")
    async with AsyncExitStack() as stack:
        root = await stack.enter_async_context(DynafsClient(cluster.url(), TOKEN))

        async def user(**permissions):
            made = await root.make_key("user", **permissions)
            return await stack.enter_async_context(DynafsClient(cluster.url(), f"{made.key.id}.{made.secret}"))

        for bucket in ("ours", "theirs"):
            await trashed(root, bucket, "a", "b")
        admin = await user(grants={"ours": ["admin"], "theirs": ["read", "write", "purge"]})
        operator = await user(rights=["operate"])

        assert [one.bucket for one in await admin.trashes()] == ["ours"]
        assert [one.bucket for one in await operator.trashes()] == ["ours", "theirs"]
        assert (await admin.set_trash("ours", 5 * DAY_S)).keep_s == 5 * DAY_S
        refused = [admin.trash("theirs"), admin.set_trash("theirs", 5 * DAY_S)]
        refused += [admin.set_trash("ours", keep_s) for keep_s in (4 * DAY_S, 0, None)]
        refused += [admin.empty_trash("ours"), admin.empty_trash("ours", "a", dry_run=True)]
        refused += [admin.apply_spec(Spec({"ours": BucketSpec(trash_keep="off")}))]
        assert [await code_of(call) for call in refused] == ["forbidden"] * len(refused)
        assert await code_of(operator.set_trash("ours", DAY_S, may_shorten=False)) == "bucket_state_invalid"
        assert await deleted(root, "ours") == ["a", "b"]

        assert (await operator.set_trash("ours", DAY_S)).keep_s == DAY_S
        for is_dry_run in (True, False):
            await operator.empty_trash("ours", "a", dry_run=is_dry_run)
        assert (await deleted(root, "ours"), await deleted(root, "theirs")) == (["b"], ["a", "b"])
        entry = (await root.audit("ours", "a", operation="EmptyBucketTrash")).matches[0].entry
        assert (entry.status, entry.details) == (200, {"path": "a", "dry_run": False})
        assert len((await root.audit("ours", "a", operation="EmptyBucketTrash")).matches) == 1
        assert (await root.audit("ours", operation="PutBucketTrash")).matches[0].entry.details["keep_s"] == DAY_S


async def test_emptying_frees_the_chunks(make_cluster):
    cluster = make_cluster(healing={**QUICK, "trash_keep_s": 600}, **SINGLE)
    await cluster.start()
    async with DynafsClient(cluster.url()) as client:
        bodies = {"gone": os.urandom(100_000), "kept": os.urandom(100_000)}
        for path, body in bodies.items():
            await client.put("demo", path, body)
            await client.delete("demo", path)
        await client.empty_trash("demo", "gone")
        await until(lambda: len(cluster.rows("n1").read("chunks")) == 1)
        assert (await client.restore("demo", deleted_only=True)).counts["restored"] == 1
        assert await client.get("demo", "kept") == bodies["kept"]
