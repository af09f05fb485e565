"""In random histories, visitors see nothing new on the target, and lose nothing unless a pass fails."""

import asyncio
import json
import random
import re
from contextlib import suppress
from itertools import count

import pytest
from aiohttp import web
from botocore.exceptions import ClientError

from tests.support.cli.in_process import dynafs
from tests.support.local_cluster import shares_cluster
from tests.support.mirror.sites import link, mirror
from tests.support.mirror.visibility import close, services
from tests.support.public_sites import allow, deny, obey, opened, operate, set_policy, when
from tests.support.s3.raw_requests import Raw

pytestmark = shares_cluster

KEYS = ("www/a", "www/b", "hr/c")
#: {object that never changes, so that only a change of access can hide it: its ACL}
STEADY = {"www/steady.html": {}, "hr/steady": {}, "marked": {"ACL": "public-read"}, "own/steady": {}}
PROBES = (*STEADY, "?list-type=2")
STATEMENTS = (
    allow("/*"),
    allow("/www/*"),
    allow("/www/a", "/hr/*"),
    allow("/*", action="s3:GetObject*"),
    allow("", action="s3:ListBucket"),
    allow("", action="s3:ListBucketVersions"),
    deny("/hr/*"),
    deny("/www/b"),
    allow("", "/www/*", action=["s3:getobject", "s3:ListBucket"]),
    allow("/*.html"),
    when(allow("/*"), "IpAddress", "127.0.0.0/24"),
    when(allow("/www/*"), "IpAddress", "127.0.0.0/8", "192.0.2.0/24"),
    when(allow("/*"), "NotIpAddress", "127.0.0.0/25"),
    when(deny("/*"), "NotIpAddress", "127.0.0.1"),
)
FLAGS = ("", "", "", "--delete --force", "--delete --force", "--no-settings", "--skip-setting policy")


async def visit(store, bucket, versions=()):
    """Return the contents and the entries of listings that a visitor gets. versions: (key, id) to try too."""
    seen = set()
    for path in (*KEYS, *STEADY, *(f"{key}?versionId={one}" for key, one in versions), "?list-type=2", "?versions"):
        answer = await Raw.of("GET", f"{store.url}/{bucket}/{path}").send(store.url)
        if answer.status == 200:
            seen.update(re.findall(rb"<(?:Key|ETag)>[^<]*", answer.body) if path[0] == "?" else [answer.body])
    return seen


class History:
    def __init__(self, here, there, bucket, seed):
        self.here, self.there, self.bucket, self.random = here, there, bucket, random.Random(seed)
        self.is_versioned, self.has_acls, self.keeps_versions = (bool(seed & bit) for bit in (1, 2, 4))
        self.originals, self.steady, self.copies, self.log = [], [], [], []
        self.shown, self.leaks = set(), set()
        self.numbers, self.lock = count(), asyncio.Lock()
        self.may_change_access = True
        self.given = {"own/steady"} if seed % 3 == 0 else set()
        #: What the target has shown and the source still shows, and what of that a pass has closed for a while.
        self.owed, self.dropped = set(), set()
        #: Whether the policies have had an overlap that no pattern of theirs describes.
        self.has_conflict = False
        self.plan(None, None)

    def plan(self, change_at, writes_left):
        self.requests, self.change_at, self.writes_left = count(), change_at, writes_left

    async def create(self):
        for store, versioned in ((self.here, self.is_versioned), (self.there, self.keeps_versions)):
            await store.create(self.bucket, versioned=versioned)
            if self.has_acls:
                await services(store).file_acls.set(self.bucket, "on")
        for key, more in STEADY.items():
            ids = await self.here.write(self.bucket, [key], key, **more)
            self.steady += [(key, one) for one in ids if one]
        if self.given:
            await operate(self.there, "key", "allow", "anonymous", f"{self.bucket}/own/", "get")
            self.shown.add(b"own/steady")
        await set_policy(self.here, self.bucket, self.random.choice(STATEMENTS[:4]))

    async def change_source(self):
        for _ in range(self.random.randint(2, 6)):
            is_access = self.may_change_access and self.random.random() < 0.4
            with suppress(ClientError):  # such as the ACL of a deleted object
                await (self.change_access() if is_access else self.change_object())
            self.shown |= await visit(self.here, self.bucket, self.originals + self.steady)
            self.owed &= await opened(self.here, self.bucket, self.owed) | self.given

    async def change_object(self):
        s3, key, acl = self.here.s3, self.random.choice(KEYS), self.random.choice(("private", "public-read"))
        step = self.random.choice(("put", "put", "put with ACL", "put with ACL", "delete", "purge", "mark"))
        body = f"{key} {next(self.numbers)}"
        self.log.append(f"{step} {body} {acl}")
        if step.startswith("put"):
            ids = await self.here.write(self.bucket, [body], key, **({} if step == "put" else {"ACL": acl}))
            self.originals += [(key, one) for one in ids if one]
        elif step == "mark":
            await s3.put_object_acl(Bucket=self.bucket, Key=key, ACL=acl)
        elif step == "purge" and self.originals:
            key, one = self.originals.pop(self.random.randrange(len(self.originals)))
            await s3.delete_object(Bucket=self.bucket, Key=key, VersionId=one)
        else:
            await s3.delete_object(Bucket=self.bucket, Key=key)

    async def change_access(self):
        # The manual's limit: no pass can notice that a versioned bucket was closed and opened again before it.
        self.may_change_access = not self.is_versioned
        step, value = self.random.choice(
            [("policy", self.random.sample(STATEMENTS, size)) for size in (0, 1, 2, 3, 4)]
            + [("acl", "public-read"), ("acl", "public-read"), ("acl", "private"), ("grant", "list"), ("close", "")]
            + [("grant", "get")]
            + [("mode", mode) for mode in ("on", "on", "private-only", "off") if self.has_acls]
        )
        self.log.append(f"{step} {json.dumps(value)}")
        if step == "policy":
            self.has_conflict |= allow("/*.html") in value
            await set_policy(self.here, self.bucket, *value)
        elif step == "acl":
            await self.here.s3.put_bucket_acl(Bucket=self.bucket, ACL=value)
        elif step == "grant":
            await services(self.here).public_access.replace(self.bucket, (value,))
        elif step == "mode":
            await services(self.here).file_acls.set(self.bucket, value)
        else:
            await close(self.here, self.bucket)

    async def intercept(self, request, forward):
        """Visit the target after each write. An outage begins by losing the response to one."""
        async with self.lock:
            if next(self.requests) == self.change_at:
                self.log.append(f"before {request.method} {request.raw_path}:")
                await self.change_source()
            if self.writes_left == 0:
                return web.Response(status=503)
            response = await forward()
            if request.method in ("GET", "HEAD"):
                return response
            if request.method == "PUT" and not request.query and (one := response.headers.get("x-amz-version-id")):
                self.copies.append((request.path.split("/", 2)[2], one))
            self.leaks |= await visit(self.there, self.bucket, self.copies) - self.shown
            self.dropped |= self.owed - await opened(self.there, self.bucket, self.owed)
            self.log.append(f"  {request.method} {request.raw_path} {self.leaks or ''} {self.dropped or ''}")
            self.writes_left = self.writes_left and self.writes_left - 1
            return web.Response(status=503) if self.writes_left == 0 else response

    async def run_pass(self, url):
        flags, trouble = self.random.choice(FLAGS), self.random.choice(("", "", "change", "outage"))
        self.plan(
            self.random.randrange(12) if trouble == "change" else None,
            self.random.randint(1, 4) if trouble == "outage" else None,
        )
        self.log.append(f"pass {flags} {trouble}")
        lacking = self.owed - await opened(self.there, self.bucket, self.owed)
        self.dropped = set()
        report = await self.mirror(url, flags)
        self.may_change_access |= report["is_complete"] and not trouble
        if report["is_complete"] and not self.has_conflict:
            assert self.dropped <= lacking, "\n".join(self.log)
        if not trouble and "visitors have lost" in str(report["errors"]):
            await self.resolve(url, flags)
        self.owed |= await opened(self.there, self.bucket, await opened(self.here, self.bucket, PROBES) | self.given)

    async def mirror(self, url, flags):
        code, out, _ = await dynafs("mirror", f"here:{self.bucket}", url, "--workers", "1", "--json", *flags.split())
        report = json.loads(out)
        self.log.append(f"errors: {report['errors']}")
        assert report["is_complete"] == (code == 0)
        assert not self.leaks, "\n".join(self.log)
        if code == 0 and flags != "--no-settings":
            assert await opened(self.there, self.bucket, self.owed) == self.owed, "\n".join(self.log)
        return report

    async def resolve(self, url, flags):
        """Follow the advice of passes until they succeed. There may be one command for the bucket, and one for ACLs."""
        for _ in range(3):
            if "visitors have lost" not in str((report := await self.mirror(url, flags))["errors"]):
                return
            await obey(self.there, report)
            self.shown |= await visit(self.there, self.bucket, self.copies)  # the operator has published them
        pytest.fail("\n".join(self.log))


@pytest.mark.parametrize("seed", range(8))
async def test_a_pass_shows_visitors_nothing_new_and_takes_nothing_away(here, there, bucket, seed):
    history = History(here, there, bucket, seed)
    await history.create()
    async with link(there, history.intercept) as url:
        for _ in range(6):
            await history.change_source()
            await history.run_pass(url)
        if history.has_acls or (history.keeps_versions and not history.is_versioned):
            return  # no pass removes the ACL private, or the versions of an unversioned source
        await here.s3.put_bucket_acl(Bucket=bucket, ACL="private")
        await set_policy(here, bucket, allow("/*"))
        history.plan(None, None)
        await mirror(f"here:{bucket}", url, "--delete", "--force")
    assert await visit(there, bucket) == await visit(here, bucket), "a plainly public bucket gets a public copy"
