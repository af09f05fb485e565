"""What the audit log says about the entries of a delete, in both APIs, besides the names in `Subject.deleted`."""

from dynafs.errors import RateLimited
from dynafs.http.access.audit import PATH_SIZE_MAX
from dynafs.http.pipeline.request import Request


def note_failed(request: Request, path: str, code: str) -> None:
    """Note a failed entry for the audit log, since a delete that has lost its quorum may still take effect.

    Entries above a rate limit are only counted. Clients send them again and again, which would push other lines out of
    the log.
    """
    details = request.details = request.details or {}
    if code == RateLimited.code:
        details[code] = details.get(code, 0) + 1
    else:
        details.setdefault("failed", {})[path[:PATH_SIZE_MAX]] = code


def note_purged(request: Request, path: str, version_id: str, *, bypasses: bool) -> None:
    """Name a version that was permanently removed."""
    details = request.details = request.details or {}
    details.setdefault("purged", {}).setdefault(path, []).append(version_id)
    if bypasses:
        details["bypass_governance"] = True
