"""Buckets with their own quorums, used through the command and plain HTTP."""

from aiohttp import ClientSession

from tests.support.cli.in_process import dynafs
from tests.support.waiting import until

#: Enough that each of four nodes owns some. Every third is too large for its record.
OBJECTS = {f"file{i}": bytes([i]) * (100 if i % 3 else 200_000) for i in range(12)}


async def said(nodes, command, code=0, node="n1"):
    """Return all that a command prints, on one line. code: its exit code, None for any."""
    found, *printed = await dynafs(*command.split(), url=nodes.url(node))
    text = " ".join(" ".join(printed).split())
    assert code in (None, found), text
    return text


async def refusals(nodes, method, bucket, node="n1", objects=OBJECTS, **options):
    """Send a request for each object, without retries; return the messages of those that fail."""
    messages = []
    async with ClientSession() as session:
        for path, body in objects.items():
            url, data = f"{nodes.url(node)}/v1/files/{bucket}/{path}", body if method == "PUT" else None
            async with session.request(method, url, data=data, **options) as response:
                if not response.ok:
                    messages.append((await response.json())["error"]["message"])
                elif method == "GET":
                    assert await response.read() == body
    return messages


async def make_filled(nodes, bucket, options):
    await said(nodes, f"mb {bucket} {options}")
    assert not await refusals(nodes, "PUT", bucket)


async def lose(cluster, name):
    """Stop a node of a `LocalCluster`, and wait until the others know."""
    await cluster.stop(name)
    await until(lambda: not any(node.services.cluster.is_up(name) for node in cluster.nodes.values()))
