"""Reads and writes bucket settings, all in one way."""

import json
import re
from collections.abc import Callable
from typing import Any, NamedTuple

from dynafs.mirror.options import SettingName
from dynafs.mirror.report import MirrorFailed
from dynafs.mirror.s3.endpoint import Response
from dynafs.mirror.s3.folder import Folder

_CANNED_ACLS = {(): "private", ("READ",): "public-read", ("READ", "WRITE"): "public-read-write"}
#: {setting that refers to things outside the bucket: the operation that reads it}
UNPORTABLE = {
    "notifications": "get_bucket_notification_configuration",
    "replication": "get_bucket_replication",
    "website": "get_bucket_website",
    "access logging": "get_bucket_logging",
}


class Setting(NamedTuple):
    """resource: botocore's operations without get_ or put_. argument: that of the PUT. value_in: finds its value in
    the GET's response. delete: the operation, empty if the target's own stays."""

    resource: str
    argument: str
    value_in: Callable[[Response], Any] | None = None
    delete: str = ""

    def read(self, folder: Folder) -> Any:
        """Return the value, or None."""
        response = folder.setting(f"get_{self.resource}")
        return (self.value_in(response) if self.value_in else response.get(self.argument)) or None

    def write(self, folder: Folder, value: Any) -> None:
        """Set the value; None removes it."""
        if value is None:
            folder.endpoint.call(self.delete, Bucket=folder.bucket)
        else:
            folder.endpoint.call(f"put_{self.resource}", Bucket=folder.bucket, **{self.argument: value})


def _only(name: str) -> Callable[[Response], Any]:
    return lambda response: response.get(name) and {name: response[name]}


def _canned_acl(response: Response) -> str:
    owner, public = response.get("Owner", {}).get("ID"), set()
    for grant in response.get("Grants", ()):
        grantee = grant.get("Grantee", {})
        if grantee.get("URI", "").endswith("/AllUsers"):
            public.add(grant["Permission"])
        elif grantee.get("URI") or grantee.get("ID") not in (None, "", owner):
            raise MirrorFailed("grants to other accounts or groups mean nothing on another store")
    if (canned := _CANNED_ACLS.get(tuple(sorted(public)))) is None:
        raise MirrorFailed("only private, public-read and public-read-write can be carried")
    return canned


#: In the order of writing. The policy is last, because it may deny us the others; only a public ACL waits for it.
SETTINGS = {
    SettingName.ENCRYPTION: Setting("bucket_encryption", "ServerSideEncryptionConfiguration"),
    SettingName.DEFAULT_RETENTION: Setting("object_lock_configuration", "ObjectLockConfiguration"),
    SettingName.TAGS: Setting("bucket_tagging", "Tagging", _only("TagSet"), "delete_bucket_tagging"),
    SettingName.CORS: Setting("bucket_cors", "CORSConfiguration", _only("CORSRules"), "delete_bucket_cors"),
    SettingName.LIFECYCLE: Setting(
        "bucket_lifecycle_configuration", "LifecycleConfiguration", _only("Rules"), "delete_bucket_lifecycle"
    ),
    SettingName.OWNERSHIP: Setting("bucket_ownership_controls", "OwnershipControls"),
    SettingName.PUBLIC_ACCESS_BLOCK: Setting("public_access_block", "PublicAccessBlockConfiguration"),
    SettingName.ACL: Setting("bucket_acl", "ACL", _canned_acl),
    SettingName.POLICY: Setting("bucket_policy", "Policy", delete="delete_bucket_policy"),
}


def renamed(policy: str, old: str, new: str) -> str:
    """Return a policy whose resources name another bucket."""
    return re.sub(rf'(?<="arn:aws:s3:::){re.escape(old)}(?=["/*\\])', new, policy)


def has_deny(policy: str) -> bool:
    """Return whether a stored policy may have a Deny statement."""
    return '"deny"' in json.dumps(json.loads(policy)).lower()


def normalized(value: Any) -> Any:
    """Return a setting without what stores change when they keep it: order, empty values, lists of one."""
    if isinstance(value, list):
        items = sorted(map(normalized, value), key=repr)
        return items[0] if len(items) == 1 else items
    if not isinstance(value, dict):
        return value
    fields = {name: normalized(value[name]) for name in sorted(value)}
    return "*" if fields == {"AWS": "*"} else {name: one for name, one in fields.items() if one}


def is_same(name: SettingName, ours: Any, theirs: Any) -> bool:
    """Return whether two values of a setting mean the same."""
    if name is SettingName.POLICY and ours and theirs:
        try:
            # In a condition, an empty or false value has a meaning.
            ours, theirs = (json.loads(one, object_hook=_spelled_out) for one in (ours, theirs))
        except ValueError:
            raise MirrorFailed("the policy is not JSON") from None
    return bool(normalized(ours) == normalized(theirs))


def _spelled_out(fields: dict[str, Any]) -> dict[str, Any]:
    return {name: normalized(value) or json.dumps(value) for name, value in fields.items() if value or name != "Sid"}
