"""What becomes of an unversioned write that meets a head with history. `Record.rejects_unversioned` says when the two
conflict.

Problem: a node writes without history if it takes the bucket for unversioned, and may be wrong: the bucket was created
again on empty disks, or its record is outdated. As the last write, that would end the current version and hide all
others.

Rule: the head stays, whatever the bucket's record says. An unversioned write that can still be refused is refused. One
that some replica has stored may have been acknowledged, so its object becomes a version; an unversioned delete is
dropped.
"""

from msgspec.structs import replace

from dynafs.core.files.history.fields import History
from dynafs.core.files.name import FileName
from dynafs.core.files.version import Record, Version
from dynafs.errors import BucketStateInvalid


def unversioned_write_refused(key: bytes) -> BucketStateInvalid:
    """Return the error for an unversioned write or delete of a file that has versions."""
    name = FileName.from_key(key).file
    return BucketStateInvalid(
        f"{name} has versions, which may be locked, but its bucket is not set to keep them; "
        f"run: dynafs versioning {name.bucket} on"
    )


def as_versions(plain: Record, head: Version) -> list[Version]:
    """Return the objects of a plain record that has lost to a head, as versions of their file."""
    return [
        replace(one, keeps_both=False, history=History(one.number, one.number))
        for one in plain.files
        if one.upload_id != head.upload_id
    ]
