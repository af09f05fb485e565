"""Every command, fsspec call and console action that deletes, overwrites or edits a setting."""

import asyncio
import json
from collections.abc import Callable
from datetime import UTC, datetime
from typing import NamedTuple

from tests.support.actions.drivers import command, console, fsspec, request


class Rival(NamedTuple):
    """Another client's change, and the facts that show it; see `Scene.unmet`."""

    run: Callable
    facts: dict


def write(path):
    return Rival(request(f"/files/$B/{path}", "theirs"), {path: "theirs"})


def setting(name, body, sign):
    return Rival(request(f"/buckets/$B/{name}", body), {"settings": sign})


class Row(NamedTuple):
    """name: as in `test_inventory`, then perhaps a colon and a variant. done: the facts of the finished job.
    rival: what must survive it. An action that is told to replace something unread has a rival beside its target.
    overlaps: variants that must fail, since their names collide. policy: of the bucket."""

    name: str
    run: Callable
    done: dict
    rival: Rival | None
    before: tuple = ()
    overlaps: tuple = ()
    has_objects: bool = True
    policy: dict | None = None


def edit(name, run, sign, rival=None, *before, at="settings"):
    return Row(name, run, {at: sign}, rival or TAGS, before, has_objects=False)


def dialog(module, call, sign, rival, *steps):
    return edit(module, console(module, f"await it.{call}", *steps), sign, rival)


def rename(path, to, *steps):
    call = f"""const entry = await row('{path}');
        await (it.moveEntries ? it.moveEntries(bucket, 'd/', [entry]) : it.renameEntry(bucket, entry, nothing))"""
    return console("files/moving.js", call, ("Path in", to), "Move", *steps)


def copy(path, to, *steps):
    call = f"await it.copyEntries(bucket, 'd/', [await row('{path}')])"
    return console("files/copying.js", call, ("To path", to), "Copy", *steps)


def delete(path, pause=""):
    """Without a right to undo it, the console asks. That of the last release waits instead."""
    call = f"""const entries = [await row('{path}')];
        const meanwhile = async () => {{ {pause} }};
        if (it.finishDeletions) {{
            it.removeEntries(bucket, entries, nothing, {{status: 'off'}});
            await meanwhile();
            return it.finishDeletions();
        }}
        const button = () => document.querySelector('dialog .danger');
        until(button).then(meanwhile).then(() => button().click());
        const {{removeEntries}} = await load('files/removing.js');
        await removeEntries({{bucket, may: () => false, onchanged: nothing}}, entries)"""
    return console("files/changes.js", call)


TAGS = setting("tags", {"tags": {"theirs": "1"}}, "theirs")
QUOTA = setting("quota", {"size_bytes_max": 987654321}, "987654321")
THEIR_RULE = {"id": "theirs", "prefix": "t/", "expire_days": 9}
RULE = setting("lifecycle", {"rules": [THEIR_RULE]}, "theirs")
OUR_EVENTS = {"target": "$B", "prefix": "ours/"}
THEIR_EVENTS = {"target": "$B", "prefix": "theirs/"}
VERSIONED = request("/buckets/$B/versioning", {"status": "enabled"})
LOCKED = (VERSIONED, request("/buckets/$B/object-lock", {"default_retention": None}))
STATEMENT = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::$B/ours/*"}
POLICY = json.dumps({"Version": "2012-10-17", "Statement": [STATEMENT]})
HAS_POLICY = request("/buckets/$B/policy", {"policy": POLICY})
UPLOAD = request("/uploads", {"bucket": "$B", "path": "ours"}, "POST")
BESIDE = write("d/b")
GONE = {"d/a": None, "d/d/a": None}
UPLOADED = {"d/a": "mine", "d/sub/a": "my other"}
DOWNLOADED = {"./up/a": "outer", "./up/d/a": "inner"}
COPIED = {"e/a": "outer", "e/d/a": "inner"}
REPLACE = ["Replace them"]
#: Moving `d/d` up to `d` would put this onto `d/d/a`.
DEEPER = (request("/files/$B/d/d/d/a", "deepest"),)
DELETED = (VERSIONED, request("/files/$B/d/a", "", "DELETE"))
MARKER = "{bucket, versioning: {}}, [{path: 'd/a', is_delete_marker: true}]"
#: For a confirmation whose button has another name in the last release.
SUBMIT_WHEN_TYPED = "addEventListener('input', (event) => event.target.form.requestSubmit(), {signal, once: true});"
OUR_RULE = {"id": "ours", "prefix": "ours/", "expire_days": 5}
WAITING = request("/buckets/$B/lifecycle", {"rules": [OUR_RULE]})
SECOND_RULE = setting("lifecycle", {"rules": [OUR_RULE, THEIR_RULE]}, "theirs")
WAIT = "/buckets/$B/lifecycle/wait"
TWINS = ["$B/d/a", "$B/d/d/a"]


async def target(scene):
    await scene.other.set_target(scene.bucket, f"{scene.url}/hook")


async def point_in_time(scene):
    await asyncio.sleep(0.01)
    scene.words["$T"] = datetime.now(UTC).isoformat(timespec="milliseconds")
    await asyncio.sleep(0.01)


def waiting_rule(*steps, meanwhile=""):
    call = f"""const wait = await it.readWait(bucket, signal); {meanwhile};
        await new Promise((end) => openView().append(...it.waitNotice(bucket, wait, end)))"""
    return console("files/rule_waits.js", call, *steps)


async def resume_upload(scene):
    """Choose the file of an interrupted upload again, which the user had allowed to replace `d/a`."""
    call = """localStorage.clear();
        const {remember} = await load('transfers/unfinished.js');
        const {etag} = await row('d/a');
        remember('cut-off', {bucket, path: 'd/a', file: new File(['mine'], 'a'), isNew: true, etag});
        const transfers = new (await load('transfers/queue.js')).Transfers();
        it.showTransfers({view: openView(), transfers, signal});
        await until(() => ['stored', 'failed'].includes(transfers.all[0]?.state));
        if (transfers.all[0].problem) notes.note(transfers.all[0].problem, {isFailure: true})"""
    scene.page.once("filechooser", lambda chooser: chooser.set_files(scene.folder / "up/a"))
    return await console("transfers/tray.js", call, "Choose…")(scene)


# fmt: off
COMMANDS = [
    Row("put", command("put $L/up/a $B/d/a"), {"d/a": "mine"}, BESIDE,
        overlaps=(command("put $L/up/a $L/up/sub/a $B/e/"),)),
    Row("put: folder", command("put -r $L/up $B/d"), UPLOADED, BESIDE,
        overlaps=(command("put -r $L/up/a $L/up/sub/a $B/e/"),)),
    Row("get", command("get $B/d/a $L/up/a"), {"./up/a": "outer"}, None),
    Row("get: folder", command("get -r $B/d/d $L/up"), {"./up/d/a": "inner"}, None),
    Row("cp", command("cp -r $B/d $B/e"), COPIED, write("e/b"), DEEPER,
        (command("cp -r $B/d/d $B/d"), command("cp $B/d/a $B/d/d/a $B/e/"))),
    Row("mv", command("mv -r $B/d $B/e"), COPIED | GONE, BESIDE, DEEPER,
        (command("mv -r $B/d/d $B/d"), command("mv $B/d/a $B/d/d/a $B/e/"))),
    Row("rm", command("rm $B/d/a $B/d/d/a"), GONE, BESIDE),
    Row("rm: folders", command("rm -r $B/d $B/d/d"), GONE, write("d/a")),
    Row("rm: versions", command("rm -r --all-versions --yes $B/d $B/d/d"), GONE, write("d/a")),
    Row("sync: up", command("sync --delete $L/up $B/d"), GONE | UPLOADED, write("d/d/a")),
    Row("sync: down", command("sync --delete $B/d $L/up"), DOWNLOADED | {"./up/sub/a": None}, None),
    Row("restore", command("restore $B/d/a --version-id null"), {"d/a": "outer"}, BESIDE,
        (VERSIONED, write("d/a").run)),
    Row("retention", command("retention $B/d/a --governance 1d"), {"/versions/$B/d/a": "governance"}, write("d/a"),
        LOCKED),
    Row("legal-hold", command("legal-hold $B/d/a on"), {"/versions/$B/d/a": '"legal_hold":true'}, write("d/a"), LOCKED),
    Row("export", command("export -o $L/spec.toml"), {"./spec.toml": "$B"}, None, has_objects=False),
    Row("lock", command("lock $B/d/b -- cp $L/up/a $L/ran"), {"./ran": "mine"}, BESIDE,
        overlaps=(command("lock $B/d/a -- true"),)),
    edit("rb", command("rb $B"), None, BESIDE),
    edit("uploads", command("uploads $B --abort --force --yes"), "!ours", BESIDE, UPLOAD, at="/buckets/$B/uploads"),
    edit("quota", command("quota $B --files 123456789"), "123456789", QUOTA),
    edit("quorum", command("quorum $B --w 3"), '"w":3', at="/buckets/$B"),
    edit("lifecycle", command("lifecycle $B --prefix ours/ --expire-days 5"), "ours/", RULE),
    edit("versioning", command("versioning $B on --keep 5d"), '"noncurrent_days":5', RULE),
    edit("trash: keep", command("trash $B --keep 5d"), '"keep_s":432000', at="/buckets/$B/trash"),
    edit("trash: empty", command("trash $B/ours --empty --yes"), "!ours", write("theirs"),
         request("/files/$B/ours", "old"), request("/files/$B/ours", "", "DELETE"), at="/files/$B?deleted=true"),
    edit("object-lock", command("object-lock $B on --governance 1d --yes"), "governance", TAGS, VERSIONED),
    edit("apply", command("apply -f -", '[buckets.$B]\ntags = {ours = "1"}'), "ours", QUOTA),
    edit("acl", command("acl $B private-only"), "private-only"),
    edit("policy set", command("policy set $B -", POLICY), "ours/", at="/buckets/$B/policy"),
    edit("policy remove", command("policy remove $B"), "!ours/", TAGS, HAS_POLICY),
    edit("notify add", command("notify add $B/ours/ $B"), "ours/",
         setting("notifications", {"rules": [THEIR_EVENTS]}, "theirs"), target),
    edit("notify remove", command("notify remove $B/ours/ $B"), "!ours/",
         setting("notifications", {"rules": [OUR_EVENTS, THEIR_EVENTS]}, "theirs"),
         target, request("/buckets/$B/notifications", {"rules": [OUR_EVENTS]})),
    edit("target remove", command("target remove $B"), '!"$B"', TAGS, target, at="/targets"),
]
FSSPEC = [
    Row("fs.pipe_file", fsspec("pipe_file", "$B/d/a", b"mine"), {"d/a": "mine"}, BESIDE),
    Row("fs.open", fsspec("write_text", "$B/d/a", "mine"), {"d/a": "mine"}, BESIDE),
    Row("fs.put", fsspec("put", "$L/up/", "$B/d", recursive=True), UPLOADED, BESIDE,
        overlaps=(fsspec("put", ["$L/up/a", "$L/up/sub/a"], "$B/e/"),)),
    Row("fs.get", fsspec("get", "$B/d/", "$L/up", recursive=True), DOWNLOADED, None,
        overlaps=(fsspec("get", TWINS, "$L/up/"),)),
    Row("fs.copy", fsspec("copy", "$B/d", "$B/e", recursive=True), COPIED, write("e/b"), DEEPER,
        (fsspec("copy", "$B/d/d/", "$B/d", recursive=True), fsspec("copy", TWINS, "$B/e/"))),
    Row("fs.mv", fsspec("mv", "$B/d", "$B/e", recursive=True), COPIED | GONE, BESIDE, DEEPER,
        (fsspec("mv", "$B/d/d/", "$B/d", recursive=True), fsspec("mv", TWINS, "$B/e/"))),
    Row("fs.rm", fsspec("rm", ["$B/d", "$B/d/d"], recursive=True), GONE, write("d/a")),
    Row("fs.rm: depth", fsspec("rm", "$B/d", recursive=True, maxdepth=2), GONE, write("d/a")),
    Row("fs.rm: pattern", fsspec("rm", "$B/d/a*"), {"d/a": None}, write("d/a")),
    Row("fs.rm_file", fsspec("rm_file", "$B/d/a"), {"d/a": None}, BESIDE),
    edit("fs.rmdir", fsspec("rmdir", "$B"), None, BESIDE),
]
CONSOLE = [
    Row("files/removing.js", delete("d/"), GONE, write("d/a")),
    Row("files/relocating.js: move", rename("d/a", "d/d/a", REPLACE, "Move"), {"d/a": None, "d/d/a": "outer"},
        write("d/d/a"), DEEPER, (rename("d/d/", "d"),)),
    Row("files/relocating.js: copy", copy("d/a", "d/d/a", REPLACE, "Copy"), {"d/d/a": "outer"}, write("d/d/a"),
        DEEPER, (copy("d/d/", "d"),)),
    Row("files/attributes.js",
        console("files/attributes.js", "await it.editAttributes(bucket, await row('d/a'), nothing)",
                ("Type", "text/ours"), "Save"),
        {"/files/$B": "text/ours"}, Rival(write("d/a").run, {"/files/$B": "!text/ours"})),
    dialog("files/quota.js", "editQuota(bucket)", "123456789", QUOTA, ("Objects", "123456789"), "Save"),
    dialog("files/tags.js", "editBucketTags(bucket)", "ours", TAGS, "Add a tag", ("Key", "ours"), "Save"),
    dialog("files/history/settings.js", "editVersioning(bucket)", "enabled", RULE, ["Keep versions"], "Save"),
    dialog("files/buckets.js", "deleteBucket(bucket)", None, BESIDE, "Delete bucket"),
    dialog("files/website.js", "editWebsite(bucket)", "ours.html", setting("website", {"index": "theirs"}, "theirs"),
           ["Serve this bucket"], ("Error document", "ours.html"), "Save"),
    dialog("access/acls.js", "editAclMode(bucket)", "private-only", TAGS, ["Follow private only"], "Save"),
    dialog("access/policy_editor.js", "editBucketPolicy(bucket)", "ours/", TAGS, ("Policy", POLICY), "Save policy"),
    edit("files/rule_editor.js",
         console("files/bucket_rules.js", "await it.editCors(bucket)",
                 "Add rule", ("Allowed origins", "https://ours.test"), "Save rules"),
         "ours.test", setting("cors", {"rules": [{"origins": ["https://theirs.test"], "methods": ["GET"]}]}, "theirs")),
    Row("files/history/requests.js", console("files/history/deleted.js", f"await it.undelete({MARKER})"),
        {"d/a": "outer"}, write("d/a"), DELETED),
    Row("files/history/purging.js",
        console("files/history/deleted.js", f"{SUBMIT_WHEN_TYPED} await it.purgeDeleted({MARKER})", ("Type", "$B")),
        {"/versions/$B?prefix=d/a": '!"version_id":"null"'}, write("d/a"), DELETED),
    Row("files/history/locks.js",
        console("files/history/locks.js", "await it.toggleLegalHold({bucket}, {path: 'd/a', version_id: 'null'})",
                "Place hold"),
        {"/versions/$B/d/a": '"legal_hold":true'}, write("d/a"), LOCKED),
    Row("transfers/sending.js",
        console("transfers/sending.js", """await it.sendFile({bucket, path: 'd/a', file: new File(['mine'], 'a'),
                isNew: true, etag: (await row('d/a')).etag, signal, onprogress: nothing})"""),
        {"d/a": "mine"}, write("d/a")),
    edit("files/incomplete_uploads.js",
         console("files/incomplete_uploads.js",
                 "it.showUploads(bucket); await until(() => notes.shelf.textContent.includes('Aborted'))",
                 "Abort these…", ["Also abort"], "Abort"),
         "!ours", Rival(request("/uploads", {"bucket": "$B", "path": "theirs"}, "POST"),
                        {"/buckets/$B/uploads": "theirs"}),
         UPLOAD, at="/buckets/$B/uploads"),
    Row("files/tags.js: object",
        console("files/tags.js", """const scope = {bucket, may: () => true, signal};
                await showUntilSaved(async (view) => view.append(it.tagsSection(scope, await row('d/a'))))""",
                "Edit tags", "Add a tag", ("Key", "ours"), "Save"),
        {"/tags/$B/d/a": "ours"}, Rival(write("d/a").run, {"d/a": "theirs", "/tags/$B/d/a": "!ours"})),
    # The whole folder goes back, so a write during the question survives as a version.
    Row("files/history/restore.js",
        console("files/history/restore.js",
                """it.restoreFolder({bucket, prefix: 'd/', versioning: {}, signal: AbortSignal.abort()}, '$T');
                await until(() => document.querySelector('dialog[aria-label=Restored]'))""", "Restore"),
        {"d/a": "outer", "d/d/d/a": None}, Rival(BESIDE.run, {"/versions/$B/d/b": '"size_bytes":6'}),
        (VERSIONED, point_in_time, write("d/a").run, *DEEPER)),
    Row("files/rule_waits.js: cancel", waiting_rule("Cancel change"), {"settings": "!ours/"},
        Rival(SECOND_RULE.run, {WAIT: "theirs"}), (WAITING,)),
    Row("files/rule_waits.js: start", waiting_rule("Start now…", ("Type", "$B"), "Delete now"),
        {WAIT: '!"rule_ids":["ours"', "settings": "ours/"}, Rival(SECOND_RULE.run, {WAIT: '"theirs"]'}), (WAITING,)),
    # An object with siblings reads as the list of them.
    Row("files/versions.js",
        console("files/versions.js", """const {promise, resolve} = Promise.withResolvers();
                const section = await it.versionsSection(bucket, {path: 'd/a'}, true, resolve, signal);
                [...section.querySelectorAll('.number')].find((one) => one.textContent[0] === '5').nextSibling.click();
                await promise"""),
        {"d/a": "!dropped", "/files/$B/d/a": '!"size_bytes":7'}, Rival(write("d/a").run, {"d/a": '"size_bytes":6'}),
        (request("/files/$B/d/a", "dropped"),), policy={"consistency": "available", "conflict": "keep-both", "w": 3}),
    Row("transfers/tray.js", resume_upload, {"d/a": "mine"}, write("d/a")),
]
# fmt: on
ROWS = [*COMMANDS, *FSSPEC, *CONSOLE]
