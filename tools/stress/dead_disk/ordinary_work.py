"""What would wait for every member, done while one is out."""

import asyncio
import json

import aiohttp

from tests.support.event_receiver import EventReceiver
from tools.stress.dead_disk.files import PLAIN, Files, error_of, s3_client
from tools.stress.dead_disk.sites import Site
from tools.stress.dead_disk.traffic import Traffic
from tools.stress.progress import check
from tools.stress.stage import MIB

LARGE_BYTES = 16 * MIB
#: Each has the file `old` from before the loss.
BUCKETS = ("history", "acls", "denied", "doomed", "events", "locked")


class OrdinaryWork:
    """Prepares while the cluster is whole, changes things without a member, and checks them after its return."""

    def __init__(self, site: Site, files: Files, hook: EventReceiver) -> None:
        self._site, self._files, self._hook = site, files, hook
        self._reader_secret = self._locked_version = ""

    async def prepare(self) -> None:
        """Create the buckets, files and key."""
        for bucket in BUCKETS:
            await asyncio.to_thread(self._files.s3.create_bucket, Bucket=bucket)
            await asyncio.to_thread(self._files.put, bucket, "old", 700_000)
        for key in ("large", "unwanted"):
            await asyncio.to_thread(self._files.put, PLAIN, key, LARGE_BYTES)
        created = await self._site.dynafs(f"key create reader --id reader --allow {PLAIN}=read --json")
        self._reader_secret = json.loads(created)["secret"]
        check("the reader may read", not await asyncio.to_thread(self._read_as_reader))

    async def copy_and_free(self) -> None:
        """Check what needs a cluster without other work."""
        site, files = self._site, self._files
        async with Traffic(site.peer_ports).counting() as traffic:
            await asyncio.to_thread(self._copy_and_tag)
        check(f"a copy and a tag of {LARGE_BYTES} bytes move {traffic.bytes}", traffic.bytes < LARGE_BYTES / 20)
        before = await site.stored_bytes()
        await asyncio.to_thread(files.delete, PLAIN, "unwanted")

        async def is_freed() -> bool:
            return await site.stored_bytes() < before - 0.8 * LARGE_BYTES

        await site.until("the space of a deleted file is freed", is_freed)

    def _copy_and_tag(self) -> None:
        files, tags = self._files, {"TagSet": [{"Key": "state", "Value": "seen"}]}
        files.s3.copy_object(Bucket=PLAIN, Key="copy", CopySource=f"{PLAIN}/large")
        files.held[PLAIN, "copy", ""] = files.held[PLAIN, "large", ""]
        files.s3.put_object_tagging(Bucket=PLAIN, Key="large", Tagging=tags)

    async def change_settings(self) -> None:
        """Make each change with one attempt."""
        site, policy = self._site, self._site.stage.path / "deny.json"
        policy.write_text(json.dumps({"Version": "2012-10-17", "Statement": [_deny(PLAIN)]}))
        for line in ("acl acls on", f"key policy set reader {policy}", "notify add events hook"):
            await site.dynafs(line)
        await asyncio.to_thread(self._change_buckets)
        await self.verify("without a member")

    def _change_buckets(self) -> None:
        files, policy = self._files, {"Version": "2012-10-17", "Statement": [_deny("denied") | {"Principal": "*"}]}
        for bucket in ("history", "locked"):
            files.s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
        files.held["history", "old", "null"] = files.held["history", "old", ""]
        files.put("history", "old", 100)
        files.s3.put_object_lock_configuration(
            Bucket="locked", ObjectLockConfiguration={"ObjectLockEnabled": "Enabled"}
        )
        version = self._locked_version = files.put("locked", "new", 700_000)
        files.s3.put_object_legal_hold(Bucket="locked", Key="new", VersionId=version, LegalHold={"Status": "ON"})
        files.s3.put_object_acl(Bucket="acls", Key="old", ACL="public-read")
        files.s3.put_bucket_policy(Bucket="denied", Policy=json.dumps(policy))
        del files.held["denied", "old", ""]
        files.delete("doomed", "old")
        files.s3.delete_bucket(Bucket="doomed")

    def _read_as_reader(self) -> str:
        client = s3_client(self._files.rng.choice(self._site.s3_urls), "reader", self._reader_secret)
        return error_of(client.get_object, Bucket=PLAIN, Key="large", Range="bytes=0-9")

    def _refusals(self) -> list[str]:
        s3 = self._files.s3
        return [
            self._read_as_reader(),
            error_of(s3.get_object, Bucket="denied", Key="old"),
            error_of(s3.delete_object, Bucket="locked", Key="new", VersionId=self._locked_version),
            error_of(s3.list_objects_v2, Bucket="doomed"),
        ]

    async def verify(self, when: str) -> None:
        """Check that the changes are in force."""
        found = await asyncio.to_thread(self._refusals)
        is_right = found == [*["AccessDenied"] * 3, "NoSuchBucket"]
        check(f"{when}: each Deny and the lock hold, and the bucket is gone: {found}", is_right)
        for url in self._site.s3_urls:
            async with aiohttp.request("HEAD", f"{url}/acls/old") as response:
                check(f"{when}: the file with an ACL is public at {url}", response.status == 200)
        before = len(self._events())
        await asyncio.to_thread(self._files.put, "events", "new", 100)

        async def has_arrived() -> bool:
            return len(self._events()) > before

        await self._site.until(f"{when}: an event arrives", has_arrived)

    def _events(self) -> list[object]:
        return [body for body in self._hook.bodies if body.get("Key") == "events/new"]


def _deny(bucket: str) -> dict[str, str]:
    return {"Effect": "Deny", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{bucket}/*"}
