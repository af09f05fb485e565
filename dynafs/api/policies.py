"""Policies of buckets and keys, and questions about what a key may do."""

from typing import Annotated, Literal

import msgspec
from msgspec import Meta

from dynafs.api.result import Result
from dynafs.api.scalars import BucketName, Count, FilePath


class PolicyText(Result, frozen=True, forbid_unknown_fields=True):
    """policy: a document in Amazon's policy language, as text so that it keeps its layout. Empty if there is none."""

    policy: str


class PolicyDraft(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A policy to validate. bucket: the one that it is meant for; empty for a key's policy."""

    policy: str
    bucket: BucketName | Literal[""] = ""


class PolicyProblem(Result, frozen=True):
    """Why a policy is invalid. at: such as ["Statement", 0, "Action"]. line, column: counted from 1."""

    message: str
    at: tuple[str | Count, ...]
    line: Count
    column: Count


class PolicyProblems(Result, frozen=True):
    """problems: empty if the policy is valid. Validation stops at the first one."""

    problems: list[PolicyProblem]


class AccessQuestion(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A request to evaluate without carrying it out.

    action: a permission such as read, or an action such as s3:GetObject. path: an object, a folder with its slash, or
    empty for the bucket. context: the values of condition keys, such as aws:SourceIp.
    """

    action: Annotated[str, Meta(max_length=100)]
    bucket: BucketName | Literal[""] = ""
    path: FilePath | Literal[""] = ""
    context: Annotated[dict[str, Annotated[list[str], Meta(max_length=50)]], Meta(max_length=100)] = {}


class ActionDecision(Result, frozen=True):
    """reason: what decided, for people. statement: the deciding statement as JSON, empty if no policy decided."""

    action: str
    is_allowed: bool
    reason: str
    statement: str = ""


class AccessAnswer(Result, frozen=True):
    """is_allowed: whether all the actions are. decisions: one for each action that the question stands for.
    notes: why a real request may fare differently."""

    is_allowed: bool
    decisions: list[ActionDecision]
    notes: list[str] = []


class PathAccess(Result, frozen=True):
    """actions: those that the caller may take on an object, in a folder, and on their bucket. folders: the topmost ones
    that it may list; [""] for the whole bucket. writable_folders: the same for uploads. may_watch: whether it may
    receive the bucket's change events."""

    actions: list[str]
    folders: list[str]
    writable_folders: list[str] = []
    may_watch: bool = False
