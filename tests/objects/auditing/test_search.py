"""One search finds who did what at any node, and says what it could not search."""

import asyncio
import json
from contextlib import suppress
from datetime import UTC, date, datetime

import pytest
from aiohttp import FormData

from dynafs.api.uploads import NewUpload
from dynafs.client import DynafsClient
from dynafs.config.time_limits import TimeLimits
from dynafs.core.files.lifecycle import Lifecycle, LifecycleRule
from dynafs.errors import DynafsError, ServerRefused
from dynafs.objects.auditing import matching
from tests.support.cli.in_process import dynafs
from tests.support.clocks import let_time_pass
from tests.support.operating.new_nodes import newcomer
from tests.support.waiting import until, until_equal

TOKEN = "a-token-of-good-length"
ODD = 'a "b" \x1b[2J\n\u202eü%41'


def effects(page):
    return [(match.operation, one.kind, one.name) for match in page.matches for one in match.effects]


async def test_every_way_to_delete_is_found_at_any_node(make_cluster):
    cluster = make_cluster()
    await cluster.start()
    async with DynafsClient(cluster.url("n2"), is_ring_aware=False) as client:
        for path in (ODD, "moved", "dir/a", "dir/ab", "last"):
            await client.put("docs", path, b"x")
        await client.set_versioning("docs", "enabled")
        version_id = (await client.put("docs", "purged", b"x")).version_id
        await client.purge("docs", "purged", version_id)
        await client.delete("docs", ODD)
    assert (await dynafs("mv", "docs/moved", "docs/there", url=cluster.url("n3")))[0] == 0
    assert (await dynafs("rm", "-r", "--yes", "docs/dir/", url=cluster.url("n3")))[0] == 0

    async def deletes(target):
        code, out, err = await dynafs("audit", target, "--operation", "delete", url=cluster.url())
        assert (code, "warning" in err, "reach back to" in err) == (0, False, True)
        return [" ".join(line.split()[2:]) for line in out.splitlines()[1:]]

    [row] = await deletes(f"docs/{ODD}")
    assert row.startswith("n2 ")
    assert row.endswith(r'127.0.0.1 DeleteObject delete docs/a "b" \x1b[2J\n\u202eü%41 ok')
    assert (await deletes("docs/purged"))[0].endswith(f"ok, version {version_id}")
    for target, count in {"moved": 1, "there": 0, "dir/a": 1, "dir/": 2, "last": 0, "": 5}.items():
        assert len(await deletes(f"docs/{target}")) == count, target
    assert (await dynafs("rm", "-r", "--all-versions", "--yes", "docs", url=cluster.url("n3")))[0] == 0
    assert await deletes("docs/last")

    async with DynafsClient(cluster.url()) as client:
        whole, paged = await client.audit(), await client.audit(limit=2)
        while paged.cursor:
            paged = paged.followed_by(await client.audit(cursor=paged.cursor, limit=2))
    assert paged.matches == whole.matches == sorted(whole.matches, key=lambda one: one.entry.time, reverse=True)


async def test_a_folder_a_bare_name_and_a_pattern_are_found(make_cluster):
    cluster = make_cluster()
    await cluster.start()
    report, notes, top, other = "work/team/report.pdf", "work/team/[1] a.txt", "work/teams.pdf", "home/work/report.pdf"
    async with DynafsClient(cluster.url("n2"), is_ring_aware=False) as client:
        for name in (report, notes, top, other, "gone/a"):
            await client.put(*name.split("/", 1), b"x")
        await client.delete("gone", "a")
        await client.delete_bucket("gone")
        with pytest.raises(ServerRefused, match="takes the place of a bucket"):
            await client.audit("work", name="report.pdf")
    expected = {
        "work/team": {report, notes},
        "work/tea": set(),
        "work": {report, notes, top},
        "report.pdf": {report, other},
        "team/report.pdf": {report},
        "port.pdf": set(),
        "work/*.pdf": {report, top},
        "*.txt": {notes},
        notes: {notes},
        "gone/a": {"gone/a"},
        "*r" * 500 + "x": set(),
    }
    for target, names in expected.items():
        code, out, _ = await dynafs("audit", target, "--operation", "PutObject", "--json", url=cluster.url())
        assert {one["name"] for match in json.loads(out)["matches"] for one in match["effects"]} == names, target
    code, _, err = await dynafs("audit", "port.pdf", url=cluster.url())
    text = " ".join(err.split())
    assert (code, "all buckets and folders are searched" in text, "write '*PART*'" in text) == (0, True, True)


async def test_a_pattern_holds_for_nodes_that_do_not_know_it(make_cluster, monkeypatch):
    monkeypatch.setattr(matching, "fits_pattern", lambda *_: True)
    cluster = make_cluster()
    await cluster.start()
    async with DynafsClient(cluster.url()) as client:
        for path in ("a.pdf", "pdf.txt"):
            await client.put("work", path, b"x")
        assert effects(await client.audit(name="work/*.pdf", limit=1)) == [("PutObject", "write", "work/a.pdf")]


async def test_a_search_that_begins_before_a_new_cluster_says_so_once(make_cluster):
    cluster = make_cluster()
    await cluster.start()
    await dynafs("mb", "docs", url=cluster.url())
    code, _, err = await dynafs("audit", "--since", "1h", url=cluster.url())
    text = " ".join(err.split())
    assert (code, text.count("warning:"), text.count("reach back to")) == (0, 1, 1)
    assert "if the cluster is that new, nothing is missing" in text


async def test_an_incomplete_search_does_not_look_like_an_empty_one(make_cluster):
    cluster = make_cluster(count=4)
    await cluster.launch("n1", "n3", "n4")
    await cluster.launch("n2", audit={"enabled": False})
    await cluster.wait_connected()
    await cluster.stop("n4")
    code, out, err = await dynafs("audit", "docs/a", "--operation", "read,delte", "--since", "2d", url=cluster.url())
    assert (code, out) == (1, "no match, but the search is incomplete\n")
    for text in (
        "n1, n3: the logs do not reach back",
        "n1, n2, n3: reads are not recorded; to record them, set audit.reads",
        "n2: the audit log is off",
        "n4: not searched: no answer",
        "no match has the operation 'delte'",
    ):
        assert f"warning: {text}" in err
    assert list(json.loads((await dynafs("audit", "--json", url=cluster.url()))[1])["silent"]) == ["n4"]


async def test_downloads_are_found_by_the_name_of_a_revoked_key(make_cluster, session):
    cluster = make_cluster(count=1, n=1, r=1, w=1, http={"token": TOKEN}, audit={"reads": True})
    await cluster.launch("n1")
    form = FormData()
    for name in "ab":
        form.add_field("file", b"x", filename=name)
    async with DynafsClient(cluster.url(), TOKEN) as client:
        await session.post(cluster.file_url("docs"), data=form, headers={"Authorization": f"Bearer {TOKEN}"})
        made = await client.make_key("night shift", grants={"docs": ["read"]}, rights=["inspect"])
        for path, status in {"files/docs/a": 200, "archives/docs": 200, "audit/search": 403}.items():
            headers = {"Authorization": f"Bearer {made.key.id}.{made.secret}"}
            async with session.get(f"{cluster.url()}/v1/{path}", headers=headers) as response:
                assert (response.status, bool(await response.read())) == (status, True)
        await client.revoke_key(made.key.id)
        for key in ("night shift", made.key.id):
            found = await client.audit("docs", "a", operation="read", key=key, client="127.0.0.0/8", until="tomorrow")
            assert effects(found) == [("GetArchive", "read", "docs/a"), ("GetObject", "read", "docs/a")]
            assert found.warnings == []
        assert effects(await client.audit("docs", "a", operation="postobject")) == [("PostObject", "write", "docs/a")]
        assert effects(await client.audit(client="::1")) == []
        assert "no current key" in (await client.audit(key="day shift")).warnings[0]
        for field, value in {"client": "host", "cursor": "AAAA", "prefix": "a", "key": "k" * 1025}.items():
            with pytest.raises(ServerRefused, match=field):
                await client.audit(**{field: value})


async def test_the_stores_own_deletes_name_their_rule(make_cluster, monkeypatch):
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start()
    rules = (
        LifecycleRule(id="logs", prefix="logs/", expire_on=date(2020, 1, 1), abort_uploads_days=1),
        LifecycleRule(id="old", prefix="gone", noncurrent_days=1, expire_markers=True),
    )
    async with DynafsClient(cluster.url()) as client:

        async def expired():
            for job in ("lifecycle", "expiry"):
                cluster.nodes["n1"].services.jobs.by_name[job].run_now()
            found = await client.audit("docs")
            return sorted((one.operation, one.entry.file, one.entry.rule) for one in found.matches if one.entry.rule)

        await client.put("docs", "logs/a", b"x")
        await client.set_versioning("docs", "enabled")
        await client.put("docs", "gone", b"x")
        await client.delete("docs", "gone")
        for path in ("logs/part", "part"):
            await client.begin_upload(NewUpload(bucket="docs", path=path))
        await client.set_lifecycle("docs", Lifecycle(rules))
        let_time_pass(monkeypatch, cluster, 3 * 86_400_000)
        expected = [
            ("ExpireDeleteMarker", "gone", "old"),
            ("ExpireObject", "logs/a", "logs"),
            ("ExpireUpload", "logs/part", "logs"),
            ("ExpireVersion", "gone", "old"),
        ]
        await until_equal(expected, expired)
        let_time_pass(monkeypatch, cluster, 5 * 86_400_000)
        await until_equal(sorted([*expected, ("ExpireUpload", "part", "uploads-last-7-days")]), expired)
    assert "rule logs" in (await dynafs("explain", "docs/logs/a", url=cluster.url()))[1]
    assert "Expire" not in (cluster.path / "n1/audit.log").read_text()


@pytest.mark.parametrize("error", [DynafsError("the reply was lost"), ConnectionError()])
async def test_a_restore_that_fails_after_a_delete_is_found(make_cluster, monkeypatch, error):
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start()
    gateway = cluster.nodes["n1"].services.gateway
    delete = gateway.delete

    async def delete_and_fail(write):
        await delete(write)
        raise error

    monkeypatch.setattr(gateway, "delete", delete_and_fail)
    async with DynafsClient(cluster.url()) as client:
        await client.put("docs", "dir/old", b"x")
        await client.set_versioning("docs", "enabled")
        body = json.dumps({"path": "dir/", "at": datetime.now(UTC).isoformat()}).encode()
        await asyncio.sleep(0.002)
        await client.put("docs", "dir/new", b"x")
        with suppress(DynafsError):
            await client.json("POST", "/v1/restores/docs", dict, data=body)
        [match] = (await client.audit("docs", "dir/new", operation="delete")).matches
        assert match.effects[0].error
        assert effects(await client.audit("docs", "other", operation="delete")) == []


async def test_searches_and_traces_name_nodes_that_are_out_or_not_in_the_ring(cluster, monkeypatch):
    monkeypatch.setattr(TimeLimits, "delivered_s", 0.0)
    await newcomer(cluster, "n4", seed="n1").start()
    await until(lambda: cluster.nodes["n1"].services.newcomers.announced)
    async with DynafsClient(cluster.url()) as client, DynafsClient(cluster.url("n4"), is_ring_aware=False) as outside:
        await client.put("docs", "a", b"x")
        await outside.delete("docs", "a")
        assert [one.node for one in (await outside.audit("docs", "a")).matches][:-1] == ["n4"]
        await cluster.stop("n3")
        await client.put_node_out("n3")
        code, _, err = await dynafs("audit", "docs/a", "--operation", "delete", url=cluster.url())
        assert (code, "n3: not searched: out of" in err, "n4: not searched: not in the ring" in err) == (1, True, True)
        async with client.trace() as updates:
            assert (await anext(updates)).nodes == {"n1": "followed", "n2": "followed", "n3": "down", "n4": "outside"}
