"""Listing the open uploads of a bucket, sorted by the path of their file, then by the time at which they began."""

import re
from typing import NamedTuple

from dynafs.core.files import FileName
from dynafs.core.files.name import UPLOADS_BUCKET, common_prefix
from dynafs.core.quorum import QuorumPolicy
from dynafs.objects.catalog.listing import ListingReader
from dynafs.objects.multipart.upload_sessions import began_ms_of

#: Greater than any byte of UTF-8.
_LAST = b"\xff"
#: Delimiters that may be found behind the path in the name of an upload: NUL and its id, hexadecimal digits.
_BEHIND_PATH = re.compile("[0-9a-f]+|.*\0.*", re.DOTALL)


class OpenUpload(NamedTuple):
    """A multipart upload that is not complete.

    upload_id: empty if the entry stands for a common prefix of several paths.
    """

    path: str
    upload_id: str

    @property
    def began_unix_ms(self) -> int:
        """When it began."""
        return began_ms_of(self.upload_id)


class OpenUploads:
    """Lists uploads with `is_listed`."""

    def __init__(self, lister: ListingReader, policy: QuorumPolicy) -> None:
        """Prepare to list the records of uploads with the quorum `policy`."""
        self._lister = lister
        self._policy = policy

    async def page(
        self, bucket: str, prefix: str, delimiter: str, after: OpenUpload | None, limit: int
    ) -> tuple[list[OpenUpload], bool]:
        """Return up to `limit` uploads and common prefixes in order, and whether more follow.

        after: the last entry that the client has seen. Without an upload id, it stands for all uploads of its path or,
            if that is a common prefix, of all paths that begin with it.

        Raises QuorumError.
        """
        base = f"{bucket}\0"
        # Nodes fold whole names.
        folds_here = _BEHIND_PATH.fullmatch(delimiter) is not None
        found: list[OpenUpload] = []
        position: bytes | None = b"" if after is None else _position(base, prefix, delimiter, after)
        while position is not None and len(found) <= limit:
            page = await self._lister.page(
                UPLOADS_BUCKET,
                base + prefix,
                "" if folds_here else delimiter,
                position,
                limit + 1 - len(found),
                self._policy,
            )
            some = [OpenUpload(folded[len(base) :], "") for folded in page.prefixes]
            some += [OpenUpload(*path[len(base) :].split("\0")) for path, _ in page.files]
            some.sort(key=lambda one: one.path.encode())
            position = page.after
            if folds_here:
                some = _folded(some, prefix, delimiter)
                if position is not None and some and not some[-1].upload_id:
                    position = max(position, _position(base, prefix, delimiter, some[-1]))
            found += some
        return found[:limit], len(found) > limit


def _folded(uploads: list[OpenUpload], prefix: str, delimiter: str) -> list[OpenUpload]:
    """Return uploads with a common prefix in place of those that it stands for."""
    prefixes = [common_prefix(one.path, prefix, delimiter) for one in uploads]
    return list(
        dict.fromkeys(OpenUpload(folded, "") if folded else one for one, folded in zip(uploads, prefixes, strict=True))
    )


def _position(base: str, prefix: str, delimiter: str, after: OpenUpload) -> bytes:
    if after.upload_id:
        return FileName.of_open_upload(FileName(base[:-1], after.path), after.upload_id).path.encode()
    is_prefix = common_prefix(after.path, prefix, delimiter) == after.path
    return f"{base}{after.path}{'' if is_prefix else chr(0)}".encode() + _LAST
