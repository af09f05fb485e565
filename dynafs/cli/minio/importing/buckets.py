"""Translates the stored settings of a bucket into a spec, with the parsers of the S3 API."""

import json
from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple

import msgspec

from dynafs.api.spec import BucketSpec
from dynafs.cli.minio.importing.report import Report
from dynafs.core.access.policy import parse_policy
from dynafs.core.files import lifecycle
from dynafs.core.files.quota import Limit, Quota
from dynafs.core.files.tags import BUCKET_TAGS_MAX, decoded_tags
from dynafs.core.files.versioning import VersioningMode
from dynafs.errors import DynafsError
from dynafs.http.s3.documents import Element, parse
from dynafs.http.s3.subresources.lifecycle_rules import rules_in
from dynafs.http.s3.subresources.locks import default_retention_in
from dynafs.http.s3.subresources.tags import tags_in
from dynafs.minio_volume.settings import BucketSettings
from dynafs.objects.catalog.bucket_settings import stored_setting

Note = Callable[[str], None]
#: Fields of a `BucketSpec`.
Fields = dict[str, Any]
_DIFFERENCES = "reference/minio.md in the manual"
_TRANSITIONS = ("Transition", "NoncurrentVersionTransition")


class BucketPlan(NamedTuple):
    """What a bucket becomes.

    spec: its settings once its objects are there.
    created_ms: 0 if that is unknown.
    """

    spec: BucketSpec
    created_ms: int = 0

    @property
    def is_versioned(self) -> bool:
        """Whether it keeps versions, or once did."""
        return bool(self.spec.versioning)

    @property
    def first_spec(self) -> BucketSpec:
        """Its settings while its objects are written: no rule may refuse, lock or delete one."""
        versioning = VersioningMode.ENABLED if self.is_versioned else msgspec.UNSET
        return BucketSpec(versioning=versioning, object_lock=self.spec.object_lock)


#: Without its settings, a bucket is private and keeps whatever versions it has.
UNKNOWN_BUCKET = BucketPlan(BucketSpec(versioning=VersioningMode.ENABLED))


class _Quota(msgspec.Struct):
    quota: Limit = 0
    size: Limit = 0


def plan_bucket(name: str, settings: BucketSettings, report: Report) -> BucketPlan:
    """Return what a bucket becomes, without the settings that are refused."""
    subject = f"bucket {name}"
    note = partial(report.note, subject)
    fields: Fields = {}
    for what, document, translate in (
        ("versioning", settings.versioning, _versioning),
        ("Object Lock", settings.object_lock, _object_lock),
        ("policy", settings.policy, partial(_policy, name)),
        ("lifecycle", settings.lifecycle, _lifecycle),
        ("tags", settings.tagging, _tags),
        ("quota", settings.quota, _quota),
    ):
        try:
            fields |= translate(document, note) if document else {}
        except (DynafsError, msgspec.DecodeError, UnicodeError) as error:
            report.refuse(subject, f"its {what}: {error}")
    if settings.encryption:
        report.refuse(subject, "its default encryption; dynafs has no KMS, but `dynafs encryption on`")
    if b"<Event>" in (settings.notification or b""):
        note("its event rules are not carried; define a webhook with `dynafs target set`, and use `dynafs notify`")
    if settings.replication:
        note("its replication rules are not carried; use `dynafs mirror`")
    return BucketPlan(BucketSpec(**fields), settings.created_ms)


def _versioning(document: bytes, note: Note) -> Fields:
    root = parse(document)
    if root.all("ExcludedPrefixes") or root.flag("ExcludeFolders"):
        note("versioning now also applies to the prefixes and folders that were excluded")
    is_suspended = root.get("Status") == "Suspended"
    return {"versioning": VersioningMode.SUSPENDED if is_suspended else VersioningMode.ENABLED}


def _object_lock(document: bytes, _: Note) -> Fields:
    if (default := default_retention_in(parse(document))) is not None:
        default.check()
    return {"versioning": VersioningMode.ENABLED, "object_lock": True, "default_retention": default}


def _policy(bucket: str, document: bytes, note: Note) -> Fields:
    policy = parse_policy(document, bucket)
    whole = json.loads(policy.text)
    listed = whole["Statement"] if isinstance(whole["Statement"], list) else [whole["Statement"]]
    public = [one for one in listed if _is_for_everyone(one.get("Principal"))]
    if len(public) < len(listed):
        note("the statements of its policy that name users are left out; MinIO applied it only to anonymous clients")
        if not public:
            return {}
        policy = parse_policy(json.dumps(whole | {"Statement": public}, ensure_ascii=False), bucket)
    if policy.has_deny:
        note("its policy has a Deny, which now also binds clients with a key; in MinIO it bound only those without")
    if '"Condition"' in policy.text:
        note(f"its policy has a condition; compare it with {_DIFFERENCES}")
    return {"policy": policy.text}


def _is_for_everyone(principal: dict[str, str | list[str]] | str | None) -> bool:
    names = principal["AWS"] if isinstance(principal, dict) else principal
    return "*" in (names if isinstance(names, list) else [names])


def _lifecycle(document: bytes, note: Note) -> Fields:
    """A rule that is left out deletes nothing, so it is only noted."""
    root = parse(document)
    root.children = [rule for rule in root.all("Rule") if _is_carried(rule, note)]
    if not root.children:
        return {}
    rules = rules_in(root)
    stored_setting(lifecycle.SETTING, rules.stored)  # raises if they are too large
    note("its lifecycle rules count from the objects' own dates, and begin after the usual wait (`dynafs lifecycle`)")
    return {"lifecycle": rules.rules}


def _is_carried(rule: Element, note: Note) -> bool:
    """Remove the transitions from a rule, and return whether the rest is one of dynafs."""
    name = f"its lifecycle rule {rule.get('ID') or ''}"
    if any(map(rule.all, _TRANSITIONS)):
        note(f"{name} moves no objects to a tier any more")
    rule.children = [one for one in rule.children if one.name not in _TRANSITIONS]
    if not (rule.all("Filter") or rule.all("Prefix")):
        rule.children.append(Element("Filter"))
    alone = Element("LifecycleConfiguration")
    alone.children = [rule]
    try:
        rules_in(alone)
    except DynafsError as error:
        note(f"{name} is not carried: {error.message}")
        return False
    return True


def _tags(document: bytes, _: Note) -> Fields:
    return {"tags": dict(decoded_tags(tags_in(parse(document), BUCKET_TAGS_MAX)))}


def _quota(document: bytes, _: Note) -> Fields:
    found = msgspec.json.decode(document, type=_Quota)
    size_bytes = found.size or found.quota
    return {"quota": Quota(size_bytes_max=size_bytes)} if size_bytes else {}
