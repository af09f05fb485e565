"""Searches for objects."""

from typing import Annotated

import msgspec
from msgspec import Meta

from dynafs.api.files import ListedFile
from dynafs.api.scalars import Count
from dynafs.core.files.criteria import Criteria
from dynafs.core.files.name import PATH_SIZE_BYTES_MAX

#: Objects of one page.
FOUND_MAX = 1000


class Search(Criteria, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """One page of a search. An object has to meet all conditions, and bounds are exclusive.

    prefix: only paths that begin with it.
    name: a shell pattern for the last part of the path; with a slash, for the whole path.
    tags, metadata: the values that it must have, by name; null stands for any value.
    deleted: search the deleted objects that can be brought back. Times are then those of the deletes.
    sort: each page has the largest or newest `limit` of the range that it has searched; with `reverse`, the opposite.
    cursor: that of the page before.
    """

    prefix: Annotated[str, Meta(max_length=PATH_SIZE_BYTES_MAX)] = ""
    deleted: bool = False
    limit: Annotated[int, Meta(ge=1, le=FOUND_MAX)] = FOUND_MAX
    cursor: str = ""

    def place_of(self, file: FoundFile) -> tuple[int, str, str]:
        """Return the key by which the objects of a sorted search are ordered."""
        return self.rank(file.size_bytes, file.time_unix_ms), file.bucket, file.path


class FoundFile(ListedFile, frozen=True, kw_only=True):
    """An object that a search has found, as in `ListedFile`."""

    bucket: str

    @property
    def time_unix_ms(self) -> int:
        """When it was deleted, or else written."""
        return self.ended.unix_ms if self.ended else self.modified_unix_ms


class FoundPage(msgspec.Struct, frozen=True):
    """What a search has found in its next range. It may be empty although more pages follow.

    cursor: the cursor of the next page, or null on the last page.
    searched: about how many objects this page has looked at.
    unavailable: BUCKET/PATH of the deleted objects whose names match, but whose last version cannot be determined.
    """

    files: list[FoundFile]
    cursor: str | None
    searched: Count
    unavailable: list[str] = []
