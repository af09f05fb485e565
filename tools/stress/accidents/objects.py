"""What clients store: inline and chunked objects, noncurrent versions, and versions under a compliance lock."""

import random
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

from tools.stress.accidents.api import Node
from tools.stress.accidents.layouts import Layout

PLAIN = "plain"
LOCKED = "locked"
INLINE_BYTES = 500
CHUNKED_BYTES = 70_000
#: Smaller chunks are not erasure-coded.
CODED_BYTES = 530_000
#: (bucket, name, whether it has a chunk) of the writes of one batch
BATCH = (
    (PLAIN, "small", False),
    (PLAIN, "a", True),
    (PLAIN, "b", True),
    (PLAIN, "c", True),
    (LOCKED, "small", False),
    (LOCKED, "twice", True),
    (LOCKED, "twice", True),
)


class Version(NamedTuple):
    """A write that the store has acknowledged."""

    path: str
    seed: str
    size_bytes: int
    version_id: str = ""

    @property
    def url(self) -> str:
        return f"/v1/files/{self.path}" + (f"?version_id={self.version_id}" if self.version_id else "")

    def contents(self) -> bytes:
        return random.Random(self.seed).randbytes(self.size_bytes)


def make_buckets(node: Node) -> None:
    for bucket in (PLAIN, LOCKED):
        node.require("PUT", f"/v1/buckets/{bucket}")
    node.require("PUT", f"/v1/buckets/{LOCKED}/versioning", {"status": "enabled"})
    node.require("PUT", f"/v1/buckets/{LOCKED}/object-lock", {"default_retention": {"mode": "compliance", "days": 365}})


def chunked_size_bytes(layout: Layout) -> int:
    return CODED_BYTES if layout.is_coded else CHUNKED_BYTES


def write_batch(
    nodes: Sequence[Node], layout: Layout, folder: str, before_chunk: Callable[[], None] = lambda: None
) -> list[Version]:
    """Try some writes through all nodes, and return those that the store now has to keep."""
    written: dict[str, Version] = {}
    chunk_bytes = chunked_size_bytes(layout)
    for number, (bucket, name, has_chunk) in enumerate(BATCH):
        version = Version(f"{bucket}/{folder}/{name}", f"{folder} {number}", chunk_bytes if has_chunk else INLINE_BYTES)
        if has_chunk:
            before_chunk()
        # Where a slip has hidden the bucket's versioning, even a failed write may replace the one before it.
        written.pop(version.url, None)
        response = nodes[number % len(nodes)].ask("PUT", version.url, version.contents())
        if response.is_ok:
            version = version._replace(version_id=response.version_id)
            written[version.url] = version
    return list(written.values())


def make_garbage(node: Node, name: str) -> bytes:
    """Try to store and delete an object, so that the jobs have something to remove. Return its contents."""
    version = Version(f"{PLAIN}/garbage/{name}", name, CHUNKED_BYTES)
    if node.ask("PUT", version.url, version.contents()).is_ok:
        node.ask("DELETE", version.url)
    return version.contents()


def unreadable(node: Node, versions: Sequence[Version]) -> dict[Version, int]:
    """Return {version that does not come back with its contents: the HTTP status}."""
    # Side by side, since each read may wait for a timeout.
    with ThreadPoolExecutor(len(BATCH)) as pool:
        responses = pool.map(lambda one: node.ask("GET", one.url), versions)
    return {one: got.status for one, got in zip(versions, responses, strict=True) if got.body != one.contents()}
