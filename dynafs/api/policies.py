"""Policies of buckets and keys, and questions about what a key may do."""

from typing import Annotated, Literal

import msgspec
from msgspec import Meta

from dynafs.api.keys import KeyId
from dynafs.api.scalars import BucketName, Count, FilePath
from dynafs.api.teams import Rules


class PolicyText(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The access policy of a bucket or key.

    policy: a document in Amazon's policy language, as text so that it keeps its layout. It is empty if there is none.
    """

    policy: str


class PolicyDraft(msgspec.Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    """A policy to validate.

    bucket: the bucket that it is meant for, or empty for a key's policy.
    rules: those of the named policy that it is meant for. They are ignored with a bucket.
    key, parent, named: the stored key, the parent of the new service account, or the named policy that it is meant for;
        `named` is empty for a new one. With one of these, the policy is checked exactly as it is when it is stored.
    """

    policy: str
    bucket: BucketName | Literal[""] = ""
    rules: Rules = "amazon"
    key: KeyId | None = None
    parent: KeyId | None = None
    named: str | None = None


class PolicyProblem(msgspec.Struct, frozen=True):
    """Why a policy is invalid.

    at: the path to the invalid element, such as ["Statement", 0, "Action"].
    line, column: its position in the text, counted from 1.
    """

    message: str
    at: tuple[str | Count, ...]
    line: Count
    column: Count


class PolicyProblems(msgspec.Struct, frozen=True):
    """The result of validating a policy.

    problems: empty if the policy is valid. Validation stops at the first problem.
    """

    problems: list[PolicyProblem]


class AccessQuestion(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A request to evaluate without carrying it out.

    action: a permission such as read, or an action such as s3:GetObject.
    path: an object, a folder with its trailing slash, or empty for the bucket.
    context: the values of condition keys, such as aws:SourceIp.
    """

    action: Annotated[str, Meta(max_length=100)]
    bucket: BucketName | Literal[""] = ""
    path: FilePath | Literal[""] = ""
    context: Annotated[dict[str, Annotated[list[str], Meta(max_length=50)]], Meta(max_length=100)] = {}


class ActionDecision(msgspec.Struct, frozen=True):
    """Whether one action is allowed, and why.

    reason: an explanation for people.
    statement: the deciding statement as JSON, or empty if no policy decided.
    """

    action: str
    is_allowed: bool
    reason: str
    statement: str = ""


class AccessAnswer(msgspec.Struct, frozen=True):
    """The answer to an `AccessQuestion`.

    is_allowed: whether all actions are allowed.
    decisions: a decision for each action that the question covers.
    notes: why a real request may have a different result.
    """

    is_allowed: bool
    decisions: list[ActionDecision]
    notes: list[str] = []


class PathAccess(msgspec.Struct, frozen=True):
    """What the caller may do at a path.

    actions: the actions that it may take on the object or in the folder, and on the bucket.
    folders: the topmost folders that it may list. [""] means the whole bucket.
    writable_folders: the topmost folders to which it may upload, in the same form.
    may_watch: whether it may receive the bucket's change events.
    """

    actions: list[str]
    folders: list[str]
    writable_folders: list[str] = []
    may_watch: bool = False
