"""Short sequences of requests, each about an object that no other client writes."""

from collections.abc import Awaitable, Callable
from contextlib import closing

from dynafs.catalog.versions import START
from dynafs.contents.outcomes import RequestKey
from dynafs.files import BucketPolicy, FileName, Version
from dynafs.files.history.changes import Purge
from dynafs.files.versioning import VersioningMode
from dynafs.files.write_condition import IF_ABSENT, WriteCondition
from dynafs.gateway import Attributes, BodyInfo, CopySource, Write
from dynafs.services import Services
from dynafs.sim.client import pieces_of
from dynafs.sim.failing.prompt import PromptClient

Requests = Callable[[PromptClient, FileName], Awaitable[None]]

INLINE_BYTES, CHUNKED_BYTES = 100, 1500
BUCKETS = {
    "strong": BucketPolicy(r=2, w=2),
    "versioned": BucketPolicy(r=2, w=2),
    "available": BucketPolicy(r=2, w=2, consistency="available"),
    "siblings": BucketPolicy(r=2, w=2, consistency="available", conflict="keep-both"),
}


async def make_buckets(services: Services) -> None:
    """Create a bucket of each kind."""
    for bucket, policy in BUCKETS.items():
        await services.buckets.make(bucket, policy)
    await services.versioning.set_mode("versioned", VersioningMode.ENABLED)


async def _put(client: PromptClient, write: Write, size_bytes: int = INLINE_BYTES) -> Version:
    body = pieces_of(client.rng.randbytes(size_bytes), size_bytes, 0)
    written = await client.send(
        f"PUT of {size_bytes} bytes", lambda at: at.gateway.put(write, BodyInfo(size_bytes), body)
    )
    return written.receipt.version


async def _get(client: PromptClient, name: FileName) -> None:
    async def download(services: Services) -> list[bytes]:
        version = await services.gateway.newest(name)
        with closing(await services.gateway.open(name, version, [(0, version.size_bytes)])) as opened:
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
    await _get(client, name)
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
    """Store two versions, list them, and remove the older one."""
    older = await _put(client, Write(name))
    await _put(client, Write(name))
    await client.send("listing of versions", lambda at: at.history.list_versions(name.bucket, name.path, "", START, 5))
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


#: {requests: the buckets that get them}
KINDS: dict[Requests, tuple[str, ...]] = {
    small_object: tuple(BUCKETS),
    large_object: ("strong", "available"),
    listing: ("strong", "available"),
    conditional_writes: ("strong", "versioned"),
    idempotent_write: ("strong",),
    old_version: ("versioned",),
    multipart_upload: ("strong",),
}
