"""Does a search tell a credential more than listings and reads do?"""

from aiohttp import ClientSession

from tests.support.contract.deployment import Deployment

OBJECTS = (("ours", "open"), ("ours", "denied"), ("theirs", "open"))


async def label_objects(deployment: Deployment) -> None:
    """Give each object the same tag and metadata."""
    for bucket, path in OBJECTS:
        await deployment.admin.client.put(bucket, path, b"contents", metadata={"label": "x"})
        assert (await deployment.admin.http.put(f"/v1/tags/{bucket}/{path}", json={"tags": {"label": "x"}})).ok


async def leaks(http: ClientSession, url: str, headers: dict[str, str]) -> set[tuple[str, str, str]]:
    """Return (what, bucket, path) of all that a credential finds, but cannot learn otherwise."""

    async def ask(method: str, target: str, body: dict | None = None) -> dict:
        async with http.request(method, f"{url}/v1/{target}", headers=headers, json=body) as response:
            assert response.status < 500
            return await response.json() if response.ok else {}

    known, found = set(), set()
    for bucket in "ours", "theirs":
        for one in (await ask("GET", f"files/{bucket}")).get("files", ()):
            seen = {"name": True, **one, **await ask("GET", f"tags/{bucket}/{one['path']}")}
            known |= {(what, bucket, one["path"]) for what in ("name", "metadata", "tags") if seen.get(what)}
    for target in "find", "find/ours", "find/theirs":
        for what, wanted in ("name", "*"), ("metadata", {"label": "x"}), ("tags", {"label": "x"}):
            for one in (await ask("POST", target, {what: wanted})).get("files", ()):
                shown = [what, "metadata"] if one["metadata"] else [what]
                found |= {
                    (part, one["bucket"], one["path"]) for part in shown if (one["bucket"], one["path"]) in OBJECTS
                }
    return found - known
