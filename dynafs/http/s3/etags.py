"""ETags as S3 clients see them.

S3 tools take 32 hexadecimal digits for the MD5 of the contents and report a mismatch as corruption; an ETag with a dash
is opaque to them. The native API stores BLAKE3 digests of the same length, so responses add a suffix to those, and it
is removed from requests. No multipart upload has zero parts, so the suffix is never part of a stored ETag.
"""

import re
from collections.abc import Sequence

from dynafs.core.files import Version
from dynafs.core.files.conditions import NOT_MD5, unmarked
from dynafs.core.files.version import ETAG_DIGEST

_BARE_TAG = re.compile(r'[^"*,\s]+')


def shown_etag(version: Version) -> str:
    """Return the ETag of a file or a part for a response, in quotes."""
    return marked_etag(version.etag, is_md5=ETAG_DIGEST in version.metadata)


def marked_etag(etag: str, *, is_md5: bool) -> str:
    """Return a stored ETag for a response, in quotes."""
    return f'"{etag}"' if is_md5 or "-" in etag else f'"{etag}{NOT_MD5}"'


def listed_etags(versions: Sequence[Version]) -> list[str]:
    """Return the `shown_etag` of many files, without quotes."""
    return [one.etag if ETAG_DIGEST in one.metadata or "-" in one.etag else one.etag + NOT_MD5 for one in versions]


def stored_etag(given: str) -> str:
    """Return the stored form of one ETag in a request."""
    return given.strip().strip('"').removesuffix(NOT_MD5)


def stored_condition(given: str | None) -> str | None:
    """Return the value of a conditional header in terms of stored ETags. A single ETag may lack its quotes."""
    if given is None:
        return None
    return f'"{stored_etag(given)}"' if _BARE_TAG.fullmatch(given.strip()) else unmarked(given)
