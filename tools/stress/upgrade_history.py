"""After an upgrade: files that the old code wrote become null versions."""

import aiohttp

from tools.stress.progress import check
from tools.stress.upgrade_load import Load, Nodes


async def enable_versioning(session: aiohttp.ClientSession, url: str, bucket: str) -> str:
    """Return why a node refuses to enable versioning, empty if it has done so."""
    async with session.put(f"{url}/v1/buckets/{bucket}/versioning", json={"status": "enabled"}) as response:
        return "" if response.ok else await response.text()


async def check_history(nodes: Nodes, session: aiohttp.ClientSession, load: Load) -> None:
    """Version the archive, overwrite or delete each file or both, and read the old contents through every node."""
    refusal = await enable_versioning(session, nodes.url(nodes.names[0]), "archive")
    check(f"the archive is versioned {refusal}", not refusal)
    wrong = []
    for number, (path, old) in enumerate(load.archived().items()):
        methods = (["PUT"], ["DELETE"], ["PUT", "DELETE"])[number % 3]
        for method in methods:
            writer = nodes.names[number // 3 % len(nodes.names)]
            await load.request(method, writer, f"archive/{path}", b"new" if method == "PUT" else None)
        for node in nodes.names:
            current = await load.request("GET", node, f"archive/{path}")
            null = await load.request("GET", node, f"archive/{path}?version_id=null")
            is_changed = current.status == 404 if "DELETE" in methods else current.body == b"new"
            if not is_changed or (null.status, null.body) != (200, old):
                wrong.append(f"{path} at {node}")
    check(f"every old file is kept as its null version {' '.join(wrong)}", not wrong)
