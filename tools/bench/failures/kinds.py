"""The kinds of request, their pace, and the buckets and objects that they need."""

import os
import random
from collections.abc import Awaitable, Callable, Collection
from functools import cache, partial
from typing import NamedTuple

from tools.bench.deployed.store import Store
from tools.bench.deployed.systems import Dynafs, MinIO
from tools.bench.failures.client import Client
from tools.bench.machine import KIB, MIB
from tools.bench.s3_requests import BUCKET

SMALL_BYTES = 4 * KIB
MEDIUM_BYTES = 200 * KIB
LARGE_BYTES = 2 * MIB
#: {size: how many objects of it are there to be read}
STORED = {SMALL_BYTES: 37, MEDIUM_BYTES: 13, LARGE_BYTES: 13}
VERSIONED_KEYS = 101
_XMLNS = 'xmlns="http://s3.amazonaws.com/doc/2006-03-01/"'


class Kind(NamedTuple):
    """An operation of one or more requests. send: takes a number that counts up. systems: those that support it."""

    per_s: int
    send: Callable[[Client, int], Awaitable[None]]
    systems: tuple[type[Store], ...] = (Store,)


def _stored(size_bytes: int, number: int) -> str:
    return f"{BUCKET}/stored-{size_bytes}/{number % STORED[size_bytes]}"


@cache
def _contents(target: str, size_bytes: int) -> bytes:
    return random.Random(target).randbytes(size_bytes)


async def _get(size_bytes: int, client: Client, number: int) -> None:
    target = _stored(size_bytes, number)
    await client.send("GET", target, expected=_contents(target, size_bytes))


async def put(size_bytes: int, client: Client, number: int) -> None:
    """Write a new object. Its bytes are new too, because stores deduplicate."""
    await client.send("PUT", f"{BUCKET}/{client.kind}/{number}", os.urandom(size_bytes))


async def _list(client: Client, _: int) -> None:
    count = f"<KeyCount>{STORED[SMALL_BYTES]}<".encode()
    await client.send("GET", f"{BUCKET}?list-type=2&prefix=stored-{SMALL_BYTES}", expected=count)


async def _delete(client: Client, number: int) -> None:
    await client.send("PUT", f"{BUCKET}/delete/{number}", b"x")
    await client.send("DELETE", f"{BUCKET}/delete/{number}")


async def _copy(client: Client, number: int) -> None:
    await client.send("PUT", f"{BUCKET}/copy/{number}", headers={"x-amz-copy-source": _stored(MEDIUM_BYTES, number)})


async def _multipart(client: Client, number: int) -> None:
    target = f"{BUCKET}/multipart/{number}"
    created = await client.send("POST", f"{target}?uploads", expected=b"<UploadId>")
    upload_id = created.body.decode().partition("<UploadId>")[2].partition("<")[0]
    part = await client.send("PUT", f"{target}?partNumber=1&uploadId={upload_id}", os.urandom(MEDIUM_BYTES))
    parts = f"<Part><PartNumber>1</PartNumber><ETag>{part.etag}</ETag></Part>"
    document = f"<CompleteMultipartUpload {_XMLNS}>{parts}</CompleteMultipartUpload>"
    await client.send("POST", f"{target}?uploadId={upload_id}", document.encode())


async def _create_only(client: Client, number: int) -> None:
    await client.send("PUT", f"{BUCKET}/create_only/{number}", b"x", headers={"if-none-match": "*"})


async def _versioned(client: Client, number: int) -> None:
    await client.send("PUT", f"versioned/{number % VERSIONED_KEYS}", os.urandom(SMALL_BYTES))


async def _write_and_read(bucket: str, client: Client, number: int) -> None:
    """Write a new object and read an old one: an eventually consistent bucket need not show the new one yet."""
    await client.send("PUT", f"{bucket}/new/{number}", os.urandom(SMALL_BYTES))
    target = f"{bucket}/stored/{number % STORED[SMALL_BYTES]}"
    await client.send("GET", target, expected=_contents(target, SMALL_BYTES))


KINDS = {
    "get": Kind(8, partial(_get, SMALL_BYTES)),
    "put": Kind(8, partial(put, SMALL_BYTES)),
    "get_2m": Kind(2, partial(_get, LARGE_BYTES)),
    "put_2m": Kind(1, partial(put, LARGE_BYTES)),
    "list": Kind(1, _list),
    "delete": Kind(3, _delete),
    "copy": Kind(1, _copy),
    "multipart": Kind(1, _multipart),
    "create_only": Kind(3, _create_only, (Dynafs, MinIO)),
    "versioned": Kind(3, _versioned, (Dynafs, MinIO)),
    "available": Kind(2, partial(_write_and_read, "available"), (Dynafs,)),
    "keep_both": Kind(2, partial(_write_and_read, "keep-both"), (Dynafs,)),
}


async def fill(store: Store, client: Client, kinds: Collection[str]) -> None:
    """Create the buckets and objects that these kinds use. Raises CaseFailed."""
    sizes = {_stored(size, number): size for size, count in STORED.items() for number in range(count)}
    for kind, bucket in (("available", "available"), ("keep_both", "keep-both")):
        if kind in kinds:
            assert isinstance(store, Dynafs)
            store.create_bucket(bucket, f"--{bucket}")
            sizes |= {f"{bucket}/stored/{number}": SMALL_BYTES for number in range(STORED[SMALL_BYTES])}
    if "versioned" in kinds:
        await client.send("PUT", "versioned")
        document = f"<VersioningConfiguration {_XMLNS}><Status>Enabled</Status></VersioningConfiguration>"
        await client.send("PUT", "versioned?versioning", document.encode())
    for target, size_bytes in sizes.items():
        await client.send("PUT", target, _contents(target, size_bytes))
