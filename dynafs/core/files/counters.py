"""Names of the counters that a node keeps besides one for each bucket and one for its noncurrent versions."""

from dynafs.core.files.name import UPLOADS_BUCKET

#: Before the id of a multipart upload: its parts.
PARTS_PREFIX = f"{UPLOADS_BUCKET}/"
#: Before a bucket's name: the versions that have become current again. They still count among the noncurrent ones.
PROMOTED_PREFIX = "^"
#: Before a bucket's name: the writes of its records. This counter is in memory only, and begins when it is first read.
CHANGES_PREFIX = "+"


def upload_of_part(path: str) -> str:
    """Return the id of the upload if a path in UPLOADS_BUCKET is that of a part, else nothing."""
    return "" if "\0" in path else path.rpartition("/")[0]
