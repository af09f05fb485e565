"""Short requests for files, and what a node of a test's cluster has stored."""

from aiohttp import ClientSession

from dynafs.core.files import FileName
from dynafs.core.wire.records import decode_record
from tests.support.local_cluster import LocalCluster


async def put(session: ClientSession, url: str, contents: bytes) -> int:
    """Write a file; return the status."""
    async with session.put(url, data=contents) as response:
        await response.read()
        return response.status


async def get(session: ClientSession, url: str) -> tuple[int, bytes]:
    """Return the status and the body."""
    async with session.get(url) as response:
        return response.status, await response.read()


def stored_time(cluster: LocalCluster, node: str, path: str) -> int | None:
    """Return the hybrid time of the newest version of demo/path that a node has stored durably."""
    record = decode_record(cluster.nodes[node].store.read_record(FileName("demo", path).key))
    return record.newest.stamp.time if record.newest else None


def without_retries(session):
    """Return the session, in which aiohttp no longer repeats a request whose connection broke."""
    session._retry_connection = False
    return session


def sender_of(file) -> str:
    """Return the name of the node that is sending a file which the Python client has opened."""
    return file._response.headers["X-Request-Id"].rpartition("-")[0]
