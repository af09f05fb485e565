"""Short sequences of requests, each about an object that no other client writes."""

from collections.abc import Awaitable, Callable
from contextlib import closing

from dynafs.core.files import BucketPolicy, FileName, Version
from dynafs.core.files.history.changes import Purge, SetTags
from dynafs.core.files.quota import Quota
from dynafs.core.files.versioning import VersioningMode
from dynafs.core.files.write_condition import IF_ABSENT, WriteCondition
from dynafs.errors import DynafsError
from dynafs.objects.catalog.versions import START
from dynafs.objects.contents.outcomes import RequestKey
from dynafs.objects.gateway import Attributes, BodyInfo, CopySource, Write
from dynafs.services import Services
from dynafs.sim.client import pieces_of
from dynafs.sim.failing.prompt import PromptClient

Requests = Callable[[PromptClient, FileName], Awaitable[None]]

INLINE_BYTES = 100
CHUNKED_BYTES = 1500
BUCKETS = {
    "strong": BucketPolicy(r=2, w=2),
    "versioned": BucketPolicy(r=2, w=2),
    "limited": BucketPolicy(r=2, w=2),
    "available": BucketPolicy(r=2, w=2, consistency="available"),
    "siblings": BucketPolicy(r=2, w=2, consistency="available", conflict="keep-both"),
}


async def make_buckets(services: Services) -> None:
    """Create a bucket of each kind."""
    for bucket, policy in BUCKETS.items():
        await services.buckets.make(bucket, policy)
    await services.versioning.set_mode("versioned", VersioningMode.ENABLED)
    await services.quotas.set("limited", Quota(files_max=1000))


async def _put(client: PromptClient, write: Write, size_bytes: int = INLINE_BYTES) -> Version:
    body = pieces_of(client.rng.randbytes(size_bytes), size_bytes, 0)
    written = await client.send(
        f"PUT of {size_bytes} bytes", lambda at: at.gateway.put(write, BodyInfo(size_bytes), body)
    )
    return written.receipt.version


async def _get(client: PromptClient, name: FileName, start: int = 0) -> None:
    async def download(services: Services) -> list[bytes]:
        version = await services.gateway.newest(name)
        with closing(await services.gateway.open(name, version, [(start, version.size_bytes)])) as opened:
            return [bytes(piece.data) async for piece in opened.pieces()]

    await client.send("GET", download)


async def small_object(client: PromptClient, name: FileName) -> None:
    """Create, overwrite, read and delete an inline object."""
    await _put(client, Write(name))
    await _put(client, Write(name))
    await _get(client, name)
    await client.send("DELETE", lambda at: at.gateway.delete(Write(name)))


async def large_object(client: PromptClient, name: FileName) -> None:
    """Store, read and copy an object with chunks."""
    await _put(client, Write(name), CHUNKED_BYTES)
    await _get(client, name, client.rng.choice([0, CHUNKED_BYTES // 2]))
    copy = Write(FileName(name.bucket, f"{name.path}.copy"))
    await client.send("copy", lambda at: at.gateway.copy(CopySource(name), copy, Attributes()))


async def listing(client: PromptClient, name: FileName) -> None:
    """Store an object, and list it."""
    await _put(client, Write(name))
    await client.send("listing", lambda at: at.gateway.list(name.bucket, name.path, "", b"", 5))


async def conditional_writes(client: PromptClient, name: FileName) -> None:
    """Create an object only if it is absent, and swap it."""
    version = await _put(client, Write(name, IF_ABSENT))
    await _put(client, Write(name, WriteCondition(if_match=f'"{version.etag}"')))


async def idempotent_write(client: PromptClient, name: FileName) -> None:
    """Store an object with an idempotency key."""
    await _put(client, Write(name, request=RequestKey.of("client", str(name))))


async def old_version(client: PromptClient, name: FileName) -> None:
    """Store two versions, list them, and tag and remove the older one."""
    older = await _put(client, Write(name))
    await _put(client, Write(name))
    await client.send("listing of versions", lambda at: at.history.list_versions(name.bucket, name.path, "", START, 5))
    await client.send("tagging", lambda at: at.gateway.change(name, SetTags(older.version_id, "a=b")))
    await client.send("removal of a version", lambda at: at.gateway.change(name, Purge(older.version_id)))


async def multipart_upload(client: PromptClient, name: FileName) -> None:
    """Upload an object in one part."""
    write = Write(name)
    upload_id, _ = await client.send(
        "start of an upload", lambda at: at.multipart.begin(write, BodyInfo(), is_listed=True)
    )
    session = await client.send("look-up of an upload", lambda at: at.multipart.find(upload_id))
    body = pieces_of(client.rng.randbytes(CHUNKED_BYTES), CHUNKED_BYTES, 0)
    await client.send("part", lambda at: at.multipart.put_part(upload_id, 1, session, BodyInfo(CHUNKED_BYTES), body))
    await client.send("completion", lambda at: at.multipart.complete(upload_id, session, write))


async def aborted_upload(client: PromptClient, name: FileName) -> None:
    """Begin an upload, list it and its parts, and abort it."""
    upload_id, _ = await client.send(
        "start of an upload", lambda at: at.multipart.begin(Write(name), BodyInfo(), is_listed=True)
    )
    await client.send("listing of uploads", lambda at: at.open_uploads.page(name.bucket, name.path, "", None, 5))
    await client.send("listing of parts", lambda at: at.uploads.parts(upload_id))
    await client.send("abort", lambda at: at.uploads.abort(upload_id))


async def new_bucket(client: PromptClient, name: FileName) -> None:
    """Create a bucket, change a setting, and list it with its usage."""
    bucket = name.path.replace("_", "-")
    await client.send("creation of a bucket", lambda at: at.buckets.make(bucket, BUCKETS[name.bucket]))
    await client.send("change of a quota", lambda at: at.quotas.set(bucket, Quota(files_max=1)))
    await client.send("listing of buckets", lambda at: at.gateway.list_buckets(bucket, "", b"", 5))
    await client.send("usage", lambda at: at.usage.read([bucket]))


class _Entry:
    """One object in a batch delete."""

    version_id = None

    def __init__(self, name: FileName) -> None:
        self.path = name.path
        self._name = name

    async def admit(self) -> Write:
        return Write(self._name)

    def end(self, outcome: Version | DynafsError) -> None:
        if isinstance(outcome, DynafsError):
            raise outcome


async def batch_delete(client: PromptClient, name: FileName) -> None:
    """Store two objects, and delete them in one request."""
    names = [name, FileName(name.bucket, f"{name.path}.other")]
    for one in names:
        await _put(client, Write(one))
    await client.send("batch delete", lambda at: at.deletion.delete_many(name.bucket, [*map(_Entry, names)]))


#: {requests: the buckets that get them}
KINDS: dict[Requests, tuple[str, ...]] = {
    small_object: tuple(BUCKETS),
    large_object: ("strong", "available"),
    listing: ("strong", "available"),
    conditional_writes: ("strong", "versioned"),
    idempotent_write: ("strong",),
    old_version: ("versioned",),
    multipart_upload: ("strong",),
    aborted_upload: ("strong",),
    new_bucket: ("strong",),
    batch_delete: ("strong", "versioned"),
}
