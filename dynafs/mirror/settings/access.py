"""A bucket's public access as statements, whether a policy, an ACL or a grant gives it. Pure."""

import json
import re
import shlex
from typing import NamedTuple, Self

from dynafs.core.access.actions import Action
from dynafs.core.access.rights import ALLOWED_BY
from dynafs.mirror.s3.documents import Document
from dynafs.mirror.s3.policies import has_effect, is_for_everyone
from dynafs.mirror.s3.public_access import ACL_RIGHTS, WHOLE_BUCKET, Grants
from dynafs.mirror.s3.public_statements import names_callers, parts_of, read_denies
from dynafs.mirror.s3.request_sets import RequestSpace

#: Those that make up what a visitor sees.
READS = (Action.GET_FILE, Action.GET_VERSION, Action.LIST_FILES, Action.LIST_VERSIONS)
_GRANTED = (*READS, Action.GET_LOCATION, Action.PUT_FILE, Action.DELETE_FILE)


class Access(NamedTuple):
    """The settings that decide a bucket's public access, in terms of the target's name.

    grants: they include what the ACL gives.
    is_restricted: whether a public access block suspends the policy's public Allows.
    """

    bucket: str
    grants: Grants
    policy: str | None = None
    acl: str | None = None
    is_restricted: bool = False
    acl_mode: str = "off"

    def with_acl(self, acl: str | None) -> Self:
        """Return the access after a write of the ACL, which replaces the grant on the whole bucket."""
        grants = {scope: rights for scope, rights in self.grants.items() if scope != WHOLE_BUCKET}
        if acl in ACL_RIGHTS:
            grants[WHOLE_BUCKET] = ACL_RIGHTS[acl]
        return self._replace(acl=acl, grants=grants)

    def granted(self) -> list[Document]:
        """Return Allows that give what the grants do."""
        return [
            allowing(self.bucket, action, scope if scope.endswith("/") else "")
            for scope, rights in self.grants.items()
            for action in _GRANTED
            if not ALLOWED_BY[action.right].isdisjoint(rights)
            and not (scope.endswith("/") and action.target == "bucket")
        ]

    def suspended(self) -> list[Document]:
        """Return the Allows that the public access block suspends."""
        return [part for part in self._written_allows() if self.is_restricted and not names_callers(part)]

    def allows(self) -> list[Document]:
        """Return the Allows that are in force."""
        return [
            part for part in self._written_allows() if not self.is_restricted or names_callers(part)
        ] + self.granted()

    def in_force(self) -> list[Document]:
        """Return the Allows, and the Denies of reads. Other Denies wait for the copies, which they could refuse."""
        return self.allows() + read_denies(parts_of(self.policy))

    def _written_allows(self) -> list[Document]:
        return [part for part in parts_of(self.policy) if has_effect(part, "Allow") and is_for_everyone(part)]


def allowing(bucket: str, action: Action, folder: str = "") -> Document:
    """Return a statement that allows everyone an action in a bucket, or in one of its folders."""
    arn = f"arn:aws:s3:::{bucket}"
    pattern = re.sub(r"[*?$]", r"${\g<0>}", folder) + "*"
    statement: Document = {"Effect": "Allow", "Principal": "*", "Action": action.permission, "Resource": arn}
    if action.target == "file":
        return statement | {"Resource": f"{arn}/{pattern}"}
    return statement | {"Condition": {"StringLike": {"s3:prefix": pattern}}} if folder else statement


def space_of(*accesses: Access) -> RequestSpace:
    """Return a space in which these can be compared, also with `allowing` for the whole bucket."""
    bucket = accesses[0].bucket
    parts = [part for one in accesses for part in parts_of(one.policy) + one.granted()]
    return RequestSpace(bucket, parts + [allowing(bucket, action) for action in _GRANTED])


def shows_more(access: Access, other: Access) -> bool:
    """Return whether visitors may do something under one access that they may not under the other."""
    if not access.allows() or access.in_force() == other.in_force():
        return False
    space = space_of(access, other)
    return not space.allowed(access.in_force()) <= space.allowed(other.in_force())


def is_open(access: Access) -> bool:
    """Return whether something admits visitors, even if a Deny or a public access block is in its way."""
    allows = access._replace(is_restricted=False).allows()
    return bool(allows and space_of(access).matched(allows))


def acl_rank(acl: str | None) -> int:
    """Return a number that grows with what a bucket's ACL allows everyone; 0 unless it is a public canned one."""
    return len(ACL_RIGHTS.get(acl or "", ()))


def policy_command(bucket: str, policy: str | None, *, is_dynafs: bool) -> str:
    """Return the command that gives a bucket a policy, in backticks."""
    name = shlex.quote(bucket)
    if policy is None:
        return f"`dynafs policy remove {name}`" if is_dynafs else f"`aws s3api delete-bucket-policy --bucket {name}`"
    text = shlex.quote(json.dumps(json.loads(policy), separators=(",", ":")).replace("`", r"\u0060"))
    if is_dynafs:
        return f"`printf %s {text} | dynafs policy set {name} -`"
    return f"`aws s3api put-bucket-policy --bucket {name} --policy {text}`"
