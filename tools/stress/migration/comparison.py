"""Compares the contents and permissions of two running stores."""

from collections import Counter
from typing import Any

from tools.stress.clients.recipes import PAGES
from tools.stress.migration import conditions, source
from tools.stress.migration.contents import contents_of
from tools.stress.migration.request import ALLOW, Request
from tools.stress.migration.servers import client
from tools.stress.migration.table import explanation, requests

DIFFERENCES = "../reference/minio.md"


def _sides(minio: Any, dynafs: Any, authority: str | None, caller: str, secret: str) -> list[tuple[Any, Any]]:
    """Return the client of a caller and that of the root user, for each store."""
    sides = [(client(root.meta.endpoint_url, caller, secret, authority), root) for root in (minio, dynafs)]
    # After a denied GET, MinIO may drop the connection without notice, which would hit the next request.
    sides[0][0].meta.events.register("before-send", lambda request, **_: request.headers.update(Connection="close"))
    return sides


def compare_contents(minio: Any, dynafs: Any) -> int:
    """Print the files and settings that differ; return how many."""
    before, after = contents_of(minio), contents_of(dynafs)
    different = [name for name in sorted(before | after) if before.get(name) != after.get(name)]
    for name in different:
        print(f"FAILED {name}:\n  MinIO  {before.get(name)}\n  dynafs {after.get(name)}")
    print(f"{len(before)} files and settings compared, {len(different)} differ")
    return len(different)


def compare_permissions(minio: Any, dynafs: Any, authority: str | None) -> int:
    """Send the table to both stores; return the number of differences that the manual does not explain."""
    counts, page, table = Counter[str](), (PAGES / DIFFERENCES).read_text(), list(requests())
    public: list[Request] = []
    for caller, secret in {"anonymous": "", **source.SECRETS}.items():
        sides = _sides(minio, dynafs, authority, caller, secret)
        own = Request("put_object", {"Bucket": "home", "Key": f"{caller}/own"})
        # dynafs throttles an address after many requests with an invalid key.
        for request in [own] if caller in source.DISABLED else [own, *table]:
            before, after = (request.outcome(*side) for side in sides)
            if not secret and before == after == ALLOW:
                public.append(request)
            if before == after:
                counts[f"both {before}"] += 1
            elif (name := explanation(caller, request, (before, after), public)) and f"| {name} |" in page:
                counts[f"explained: {name}"] += 1
            else:
                counts["unexplained"] += 1
                print(f"FAILED {caller} {request.operation} {request.arguments}: MinIO {before}, dynafs {after}")
    for name, count in sorted(counts.items()):
        print(f"{count:5} {name}")
    return counts["unexplained"]


def compare_conditions(minio: Any, dynafs: Any, authority: str | None, report: str) -> int:
    """Try each case on both stores; return the number of differences that should be none, or that lack a note."""
    counts, sides = Counter[str](), _sides(minio, dynafs, authority, conditions.USER, conditions.SECRET)
    for name, case in conditions.CASES.items():
        for request in conditions.requests_in(name):
            before, after = (request.outcome(*side) for side in sides)
            if before == after:
                counts[f"both {before}"] += 1
            elif case.may_differ and f"policy {name}: check the condition" in report:
                counts[f"noted: {name}"] += 1
            else:
                counts["unexplained"] += 1
                print(f"FAILED {request}: MinIO {before}, dynafs {after}")
    for name, count in sorted(counts.items()):
        print(f"{count:5} conditions, {name}")
    return counts["unexplained"]
