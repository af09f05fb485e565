"""Reads the ACL of a version."""

from dynafs.core.files.acls import PRIVATE, PUBLIC_READ, Acl
from dynafs.core.files.version import ACL_FIELD
from dynafs.mirror.s3.attributes import head, headers_of
from dynafs.mirror.s3.documents import at
from dynafs.mirror.s3.endpoint import RequestFailed
from dynafs.mirror.s3.folder import NULL_ID, Entry, Folder

_FEATURE = "ACLs of objects"
#: In the made-up ACLs of MinIO, and of a bucket of dynafs that ignores them.
_NO_OWNERS = (None, "", "dynafs")


def read_acl(folder: Folder, entry: Entry) -> Acl | None:
    """Return the ACL in dynafs's terms, None if the bucket has no ACLs of files. Raises RequestFailed."""
    acl = None if _FEATURE in folder.unsupported else _stated(folder, entry)
    if acl is None:
        if folder.follows_acls:
            raise RequestFailed(f"{folder.endpoint.role}: the bucket no longer shows the ACLs of its objects")
        folder.unsupported.add(_FEATURE)
    elif acl != PRIVATE and entry.version_id == NULL_ID:
        head(folder, entry)  # or this could be the ACL of a file that has replaced a private one
    return acl


def _stated(folder: Folder, entry: Entry) -> Acl | None:
    try:
        response = folder.call("get_object_acl", entry)
    except RequestFailed as error:
        if error.is_unsupported:
            return None
        raise
    if own := headers_of(response).get(ACL_FIELD.lower()):
        return "" if own == "none" else PUBLIC_READ if own == PUBLIC_READ else PRIVATE
    if at(response, "Owner", "ID") in _NO_OWNERS:
        return None
    public = (one for one in response.get("Grants", ()) if str(at(one, "Grantee", "URI")).endswith("/AllUsers"))
    # Amazon's `private` takes nothing from a public policy, so it is the same as no ACL.
    return PUBLIC_READ if any(one.get("Permission") in ("READ", "FULL_CONTROL") for one in public) else ""
