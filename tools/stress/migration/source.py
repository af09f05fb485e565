"""The MinIO that is moved: its process, users and files."""

import json
import random
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from typing import Any

from tools.bench.minio_cluster import server_program
from tools.bench.programs import wait_for
from tools.stress.clients.shell import Shell
from tools.stress.migration import conditions

ROOT_USER, ROOT_PASSWORD = "minio-root", "root-password"
USERS = {
    "ann.lee@example.com": "8 ch.ars",
    "bob": "bob-secret",
    "backup": "b4ckup/Secret+with=40-characters-in-it!!",
    "viewer": "viewer-secret",
    "former": "former-secret",
    "intern": "intern-secret",
}
DISABLED = ("former",)
#: {id: (parent, secret)}
ACCOUNTS = {
    "ANNPHONE": ("ann.lee@example.com", "phone-secret"),
    "ANNLAPTOP": ("ann.lee@example.com", "laptop-secret"),
    "BOBJOB": ("bob", "bob-job-secret"),
    "ROOTJOB": (ROOT_USER, "root-job-secret"),
}
SECRETS = USERS | {name: secret for name, (_, secret) in ACCOUNTS.items()}
BUCKETS = ("home", "site", "history", "vault")
#: Each has the files `a.jpg` and `b.txt`.
FOLDERS = (
    "home/ann.lee@example.com/",
    "home/bob/",
    "site/public/",
    "site/drafts/",
    "history/docs/",
    "history/secret/",
    "vault/",
)


def _statement(effect: str, actions: str, resources: str, **condition: object) -> dict[str, object]:
    return {
        "Effect": effect,
        "Action": [f"s3:{one}" for one in actions.split()],
        "Resource": [f"arn:aws:s3:::{one}" for one in resources.split()],
        **({"Condition": condition} if condition else {}),
    }


#: Named policies, and those of service accounts.
POLICIES: Mapping[str, list[dict[str, object]]] = {
    "own-folder": [
        _statement("Allow", "ListBucket", "home", StringLike={"s3:prefix": ["${aws:username}/*"]}),
        _statement("Allow", "GetObject PutObject DeleteObject", "home/${aws:username}/*"),
    ],
    "editor": [
        _statement("Allow", "*", "site/* history/*"),
        _statement("Deny", "GetObject DeleteObject", "history/secret/*"),
        _statement("Deny", "PutBucketPolicy", "site/* history/*"),
        _statement("Deny", "PutObject", "site/public/*", IpAddress={"aws:SourceIp": "127.0.0.0/8"}),
    ],
    "archiver": [
        _statement("Allow", "ListBucket GetBucketLocation ListenBucketNotification", "vault history"),
        _statement("Allow", "PutObject GetObject GetObjectRetention GetObjectTagging", "vault/* history/docs/*"),
        _statement("Allow", "DeleteObject", "history/docs/*"),
        _statement("Allow", "GetObject", "site/*", StringEquals={"s3:ExistingObjectTag/kind": "jpg"}),
        _statement("Allow", "PutObject", "home/${jwt:preferred_username}/*"),
    ],
    "ANNPHONE": [_statement("Allow", "Get* PutObject", "*.jpg"), _statement("Allow", "ListBucket", "*")],
    "BOBJOB": [_statement("Allow", "*", "history history/* vault/*"), _statement("Deny", "Put*", "*.txt")],
    "ROOTJOB": [_statement("Allow", "Get* List*", "vault vault/*")],
}
_SETUP = """
admin group add source staff ann.lee@example.com bob intern
admin group add source interns intern
admin policy attach source own-folder --group staff
admin policy attach source readwrite --group interns
admin group disable source interns
admin policy attach source editor --user bob
admin policy attach source archiver --user backup
admin policy attach source readonly diagnostics --user viewer
admin policy attach source consoleAdmin --user former
admin user disable source former
mb source/home source/site
mb --with-versioning source/history
mb --with-versioning source/probes
mb --with-lock source/vault
retention set --default governance 1d source/vault
anonymous set download source/site/public/
tag set source/site team=web
ilm rule add --noncurrent-expire-days 30 source/history
"""


@contextmanager
def running(shell: Shell, url: str) -> Iterator[None]:
    """Run an empty MinIO during the block."""
    server = shell.renamed("minio", {"MINIO_UPDATE": "off", "MINIO_BROWSER": "off", "MINIO_CI_CD": "1"})
    with server.background(server_program(), "server", "--address", url.removeprefix("http://"), "minio-data"):
        wait_for(f"{url}/minio/health/cluster")
        yield


def configure(shell: Shell, url: str) -> None:
    """Create users, groups, policies and buckets with mc."""
    shell("mc", "alias", "set", "source", url, ROOT_USER, ROOT_PASSWORD)
    cases = {name: case.statements(name) for name, case in conditions.CASES.items()}
    for name, statements in {**POLICIES, **cases}.items():
        (shell.work / f"{name}.json").write_text(json.dumps({"Version": "2012-10-17", "Statement": statements}))
        if name not in ACCOUNTS:
            shell("mc", "admin", "policy", "create", "source", name, f"{name}.json")
    for name, secret in {**USERS, conditions.USER: conditions.SECRET}.items():
        shell("mc", "admin", "user", "add", "source", name, secret)
    shell("mc", "admin", "policy", "attach", "source", *cases, "--user", conditions.USER)
    for line in _SETUP.strip().splitlines():
        shell("mc", *line.split())
    expiry = (datetime.now(UTC) + timedelta(days=30)).date().isoformat()
    for name, (parent, secret) in ACCOUNTS.items():
        options = ("--policy", f"{name}.json") if name in POLICIES else ("--expiry", expiry)
        credentials = ("--access-key", name, "--secret-key", secret)
        shell("mc", "admin", "user", "svcacct", "add", "source", parent, *credentials, *options)


def fill(s3: Any) -> None:
    """Store files with tags and metadata, folder markers, versions, delete markers and locks."""
    for folder in FOLDERS:
        bucket, _, prefix = folder.partition("/")
        s3.put_object(Bucket=bucket, Key=f"{prefix}empty/")
        for number, name in enumerate(("a.jpg", "b.txt", "a.jpg")):
            s3.put_object(
                Bucket=bucket,
                Key=prefix + name,
                Body=f"{folder} {number}".encode(),
                Tagging=f"kind={name[2:]}",
                Metadata={"number": str(number)},
                ContentType="text/plain",
                CacheControl="max-age=60",
            )
    s3.put_object(Bucket="site", Key="large ü+%.bin", Body=random.Random(1).randbytes(20 << 20))
    for key in ("deleted", "restored"):
        s3.put_object(Bucket="history", Key=key, Body=b"first")
        s3.delete_object(Bucket="history", Key=key)
    s3.put_object(Bucket="history", Key="restored", Body=b"second")
    s3.put_object(
        Bucket="vault",
        Key="held",
        Body=b"evidence",
        ObjectLockLegalHoldStatus="ON",
        ObjectLockMode="COMPLIANCE",
        ObjectLockRetainUntilDate=datetime.now(UTC).replace(microsecond=0) + timedelta(days=9),
    )
