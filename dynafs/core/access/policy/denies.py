"""The Denies of a bucket's policy, for a bucket that comes back from the trash under this or another name."""

import json
import re

from dynafs.core.access.minio.documents import BucketStatement, read_bucket_policy
from dynafs.core.access.minio.translation import texts_of
from dynafs.core.access.policy.parser import ARN_START, VERSION, targets_of
from dynafs.core.access.policy.patterns import rests_after

#: A variable that stands for the name of the bucket, or for a part of it.
_VARIABLE_IN_NAME = re.compile(r"^([^/$]*)\$\{\w[^}]*\}")


def denies_only(text: str, bucket: str, new_name: str) -> str:
    """Return a policy that denies under a new name what this one denies in a bucket, and allows nothing.

    It is empty if there is no Deny. Raises PolicyInvalid.
    """
    denies = [_renamed(one, bucket, new_name) for one in read_bucket_policy(text)[1] if not one.is_allow]
    document = {"Version": VERSION, "Statement": denies}
    return json.dumps(document, separators=(",", ":"), ensure_ascii=False) if denies else ""


def _renamed(statement: BucketStatement, bucket: str, new_name: str) -> dict[str, object]:
    fields = {name: one.plain() for name, one in statement.element.fields().items()}
    if new_name == bucket:
        return fields
    given = statement.given
    resources = texts_of(given.resource or given.not_resource)
    patterns = [one.removeprefix(ARN_START) for one in resources]
    if given.resource:
        patterns = [_VARIABLE_IN_NAME.sub(r"\1*", one) for one in patterns]  # which denies more, never less
    renamed = {new_name + rest for one in patterns for rest in rests_after(one, bucket)}
    applying = sorted(ARN_START + one for one in renamed if targets_of(one, new_name))
    return fields | {"Resource" if given.resource else "NotResource": applying or resources}
