"""The buckets that every script finds, and the requests that show what a caller may do."""

from collections.abc import Iterator

from tools.stress.migration.seeded.caller import Caller
from tools.stress.migration.seeded.permissions import ALLOW, PROBED, permission
from tools.stress.migration.seeded.policies import BUCKETS, FOLDERS
from tools.stress.migration.seeded.questions import SCRATCH, Question


def fill(root: Caller) -> None:
    """Create the buckets and the objects that the probes read."""
    for path in (*BUCKETS, *PROBED):
        response = root.send("PUT", path)
        assert response.is_ok, response


def _questions() -> Iterator[Question]:
    for bucket in BUCKETS:
        yield Question("ListObjects", bucket)
        yield Question("ListObjects", bucket, FOLDERS[-1])
        yield Question("DeleteObject", bucket, FOLDERS[0] + SCRATCH)
        for folder in FOLDERS:
            yield Question("GetObject", bucket, f"{folder}probed")
            yield Question("PutObject", bucket, folder + SCRATCH)


def allowed_requests(caller: Caller) -> list[str]:
    """Return the requests that a caller may send."""
    # dynafs throttles an address after many requests with an invalid key.
    first = caller.send("GET", BUCKETS[0], {"max-keys": "1"})
    if not first.is_ok and b"<Code>AccessDenied<" not in first.body:
        return [] if first.status in (400, 403) else [f"status {first.status}"]
    found = [f"{one.kind} {one.path}" for one in _questions() if permission(one, caller)["permission"] == ALLOW]
    return found + ["administration"] * caller.send("GET", "minio/admin/v3/groups").is_ok
