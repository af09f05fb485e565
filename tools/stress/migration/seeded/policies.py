"""Draws the policies of buckets, and users with theirs."""

import json
from fnmatch import fnmatchcase
from random import Random
from typing import Any

from tools.stress.migration.seeded.server_steps import AddCaller, Admin, Configure
from tools.stress.migration.seeded.source import Step
from tools.stress.migration.source import ROOT_USER

BUCKETS = ("plain", "history", "vault")
#: Policies tell these apart.
FOLDERS = ("public/", "private/", "ann/")
USERS = ("ann", "bob")
_ON_OBJECTS = (
    "GetObject", "GetObject", "GetObject", "GetObjectVersion", "PutObject", "DeleteObject", "DeleteObjectVersion",
    "GetObjectTagging", "PutObjectTagging", "GetObjectVersionTagging", "GetObjectRetention", "AbortMultipartUpload",
)  # fmt: skip
_ON_BUCKETS = (
    "ListBucket", "ListBucket", "ListBucketVersions", "GetBucketLocation", "ListBucketMultipartUploads",
    "GetBucketPolicy", "GetBucketVersioning", "GetBucketTagging",
)  # fmt: skip
_PATTERNS = ("*", "Get*", "List*", "Put*", "Delete*", "GetObject*")
_CONDITIONS = (
    {"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}},
    {"NotIpAddress": {"aws:SourceIp": "127.0.0.0/8"}},
    {"Bool": {"aws:SecureTransport": "false"}},
    {"StringLike": {"aws:Referer": "https://example.com/*"}},
    {"StringNotLike": {"aws:Referer": "https://example.com/*"}},
)
_WHO = ("*", {"AWS": "*"}, *[{"AWS": ["*"]}] * 4, {"AWS": ["arn:aws:iam:::user/ann"]})
Statement = dict[str, Any]


def _statement(effect: str, actions: list[str], resources: list[str]) -> Statement:
    return {
        "Effect": effect,
        "Action": [f"s3:{one}" for one in actions],
        "Resource": [f"arn:aws:s3:::{one}" for one in resources],
    }


def _spelled_out(statement: Statement) -> Statement:
    known = sorted({f"s3:{one}" for one in (*_ON_OBJECTS, *_ON_BUCKETS)})
    return statement | {"Action": [one for one in known if any(fnmatchcase(one, part) for part in statement["Action"])]}


def _document(statements: list[Statement]) -> str:
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


class Policies:
    """Draws the steps that grant and deny permissions."""

    def __init__(self, rng: Random, *, has_patterns: bool) -> None:
        """Take whether this MinIO accepts actions such as `s3:Get*` in the policy of a bucket."""
        self._rng = rng
        self._has_patterns = has_patterns

    def of_bucket(self, bucket: str) -> Step:
        """Return a step that sets a bucket's policy. MinIO's console makes a bucket private with an empty one."""
        rng = self._rng
        statements = self._statements([bucket], FOLDERS) if rng.random() > 0.04 else []
        statements = statements if self._has_patterns else [*map(_spelled_out, statements)]
        return Configure(bucket, "policy", _document([one | {"Principal": rng.choice(_WHO)} for one in statements]))

    def user_steps(self) -> list[Step]:
        """Return the steps that create users, a group and service accounts, and then change some of them."""
        rng = self._rng
        steps: list[Step] = [AddCaller(name) for name in USERS]
        own = ["first", "second"]
        steps += [Admin(f"policy create source {name} document", self.of_key()) for name in own]
        holders = [f"--user {name}" for name in USERS]
        changes = ["user svcacct disable source JOB1", "user disable source bob", "user remove source bob"]
        if rng.random() < 0.5:
            steps.append(Admin(f"group add source staff {' '.join(rng.sample(USERS, rng.randint(1, 2)))}"))
            holders.append("--group staff")
            changes += ["group disable source staff", "group remove source staff ann"]
        for holder in holders:
            names = {rng.choice(own), rng.choice([*own, *own, "readonly", "readwrite", "writeonly"])}
            steps.append(Admin(f"policy attach source {' '.join(sorted(names))} {holder}"))
        for name in ("JOB1", "JOB2")[: rng.randint(1, 2)]:
            steps.append(AddCaller(name, rng.choice((*USERS, ROOT_USER)), self.of_key() if rng.random() < 0.7 else ""))
        steps += [Admin(words) for words in changes if rng.random() < 0.12]
        if rng.random() < 0.2:
            steps.append(Admin("policy create source first document", self.of_key()))
        return steps

    def later_user_steps(self) -> list[Step]:
        """Return changes to what `user_steps` has made. MinIO refuses those that do not apply."""
        rng = self._rng
        user, other = rng.sample(USERS, 2)
        choices: list[list[Step]] = [
            [AddCaller(user, secret="new-secret")],
            [Admin(f"user remove source {other}")],
            [Admin(f"user remove source {user}"), AddCaller(user), Admin(f"policy attach source second --user {user}")],
            [Admin(f"user {rng.choice(('enable', 'disable'))} source {user}")],
            [AddCaller("eve"), Admin("policy attach source first --user eve")],
            [Admin("user svcacct remove source JOB1")],
            [Admin("user svcacct remove source JOB2"), AddCaller("JOB2", user)],
            [Admin("user svcacct edit source JOB1 --policy document", self.of_key())],
            [Admin(f"policy create source {rng.choice(('first', 'second'))} document", self.of_key())],
            [
                *(Admin(f"policy detach source first --user {one}") for one in USERS),
                Admin("policy remove source first"),
            ],
            [Admin("group remove source staff ann bob"), Admin("group remove source staff")],
            [Admin(f"group add source staff {user}")],
        ]
        return [step for steps in rng.sample(choices, 3) for step in steps]

    def of_key(self) -> str:
        """Return the text of a policy for a user, a group or a service account."""
        return _document(self._statements([*BUCKETS, "*", "*"], (*FOLDERS, "${aws:username}/")))

    def _statements(self, buckets: list[str], folders: tuple[str, ...]) -> list[Statement]:
        """A Deny shows only beside a wide Allow, so half of all policies have one."""
        rng = self._rng
        effects = rng.choices(("Allow", "Deny"), k=rng.randint(1, 3))
        found = [self._one(effect, rng.choice(buckets), folders) for effect in effects]
        if rng.random() < 0.5:
            bucket = rng.choice(buckets)
            found.append(_statement("Allow", rng.choice((["*"], ["Get*", "List*"])), [bucket, f"{bucket}/*"]))
        rng.shuffle(found)
        return found

    def _one(self, effect: str, bucket: str, folders: tuple[str, ...]) -> Statement:
        rng = self._rng
        objects = f"{bucket}/{rng.choice(('', *folders))}*"
        kind = rng.choice(("objects", "objects", "bucket", "patterns"))
        if kind == "objects":
            statement = _statement(effect, rng.sample(_ON_OBJECTS, rng.randint(1, 3)), [objects])
        elif kind == "bucket":
            statement = _statement(effect, rng.sample(_ON_BUCKETS, rng.randint(1, 3)), [bucket])
        else:
            statement = _statement(effect, rng.sample(_PATTERNS, rng.randint(1, 2)), [bucket, objects])
        if rng.random() < 0.15:
            return statement | {"Condition": rng.choice(_CONDITIONS)}
        if kind == "bucket" and rng.random() < 0.3:
            prefix = {"StringLike": {"s3:prefix": f"{rng.choice(folders)}*"}}
            return _statement(effect, ["ListBucket"], [bucket]) | {"Condition": prefix}
        return statement
