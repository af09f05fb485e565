"""`tools/dev stress minio`: moves a real MinIO by the commands of from-minio.md, then compares data and permissions.

MinIO and mc are installed from conda-forge unless they are on PATH. Both stores listen on loopback.
"""

import argparse
import shutil
import signal
import sys
import tempfile
from collections import Counter
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import boto3
from botocore import UNSIGNED
from botocore.config import Config

from tests.support.ports import free_port
from tools.stress.clients.clients import CLIENTS, environment_of
from tools.stress.clients.dev_cluster import DevCluster
from tools.stress.clients.installation import SYSTEM_PATH, Missing, install
from tools.stress.clients.recipes import PAGES
from tools.stress.clients.shell import ClientFailed, Shell, blocks
from tools.stress.migration import conditions, source
from tools.stress.migration.contents import contents_of
from tools.stress.migration.request import ALLOW, Request
from tools.stress.migration.table import explanation, requests

GUIDE, DIFFERENCES = "../from-minio", "../reference/minio.md"


def _client(url: str, key_id: str, secret: str, authority: str | None = None) -> Any:
    config = Config(signature_version="s3v4" if secret else UNSIGNED, retries={"total_max_attempts": 1})
    credentials = {"aws_access_key_id": key_id, "aws_secret_access_key": secret}
    return boto3.client("s3", "us-east-1", endpoint_url=url, config=config, verify=authority, **credentials)


def _sides(minio: Any, dynafs: Any, authority: str, caller: str, secret: str) -> list[tuple[Any, Any]]:
    """Return the client of a caller and that of the root user, for each store."""
    sides = [(_client(root.meta.endpoint_url, caller, secret, authority), root) for root in (minio, dynafs)]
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


def compare_permissions(minio: Any, dynafs: Any, authority: str) -> int:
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


def compare_conditions(minio: Any, dynafs: Any, authority: str, report: str) -> int:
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


def move(work: Path) -> int:
    """Start both stores, follow the guide, and return the number of differences."""
    mc = shutil.which("mc")
    path = f"{Path(mc).parent}:{SYSTEM_PATH}" if mc else install(CLIENTS["mc"], work / "mc")
    with ExitStack() as stack:
        cluster, url = DevCluster(work / "cluster", has_tls=True), f"http://127.0.0.1:{free_port()}"
        stack.callback(cluster.stop)
        given = {"MINIO_URL": url, "MINIO_ROOT_USER": source.ROOT_USER, "MINIO_ROOT_PASSWORD": source.ROOT_PASSWORD}
        shell = Shell("migration", work, environment_of(cluster, work, path) | given)
        stack.enter_context(source.running(shell, url))
        minio = _client(url, source.ROOT_USER, source.ROOT_PASSWORD)
        source.configure(shell, url)
        source.fill(minio)
        print(f"MinIO: {url}, dynafs: {cluster.exports['AWS_ENDPOINT_URL']}")
        print(report := shell("bash", "-euc", "\n".join(blocks(GUIDE, "sh"))))
        names = ("AWS_ENDPOINT_URL", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_CA_BUNDLE")
        dynafs, authority = _client(*(cluster.exports[name] for name in names)), cluster.exports["AWS_CA_BUNDLE"]
        different = compare_contents(minio, dynafs) + compare_permissions(minio, dynafs, authority)
        return different + compare_conditions(minio, dynafs, authority, report)


def main() -> int:
    """Run the move in a temporary directory."""
    argparse.ArgumentParser(description=__doc__).parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(128 + signal.SIGTERM))  # stops the servers, too
    with tempfile.TemporaryDirectory() as work:
        try:
            return min(1, move(Path(work)))
        except (ClientFailed, Missing) as error:
            sys.exit(f"FAILED {error}")


if __name__ == "__main__":
    sys.exit(main())
