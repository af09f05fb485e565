"""ACLs of single files."""

import msgspec

from dynafs.api.result import Result
from dynafs.files.acls import Acl, AclBlock, AclMode


class AclModeChange(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Whether a bucket follows the ACLs of its objects. private-only: `public-read` is stored, but opens nothing."""

    mode: AclMode


class BucketFileAcls(Result, frozen=True):
    """Whether a bucket follows the ACLs of its objects. suspended_by: what keeps `public-read` from opening one."""

    mode: AclMode
    suspended_by: AclBlock = ""


class AclChange(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The new ACL of an object. With an empty one, it is as public as its bucket."""

    acl: Acl


class FileAcl(Result, frozen=True):
    """The stored ACL of an object's version, empty for none. mode: of its bucket; while "off", no ACL has an effect."""

    acl: Acl
    mode: AclMode
    version_id: str
