"""Objects whose contents no node has intact."""

from dynafs.api.result import Result
from dynafs.api.scalars import Count


class LostObject(Result, frozen=True):
    """A version that cannot be read in full. version_id: empty if it was written without versioning. is_current: false
    for a noncurrent version. upload_id: of the unfinished multipart upload of which this is a part, else empty.
    is_accepted: by an operator, so the status no longer reports it."""

    bucket: str
    path: str
    version_id: str
    is_current: bool
    size_bytes: Count
    upload_id: str = ""
    is_accepted: bool = False


class LostObjects(Result, frozen=True):
    """One step of the search, which may find nothing. checked: records that it has read. after: where the next step
    begins, null at the end. silent: {node: code of why it did not answer}; with any, the list is not final."""

    objects: list[LostObject]
    checked: Count
    after: str | None
    silent: dict[str, str]
