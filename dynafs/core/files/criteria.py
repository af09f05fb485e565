"""What a search looks for, and in which order. Replicas and coordinators apply the same rules."""

from collections.abc import Callable, Mapping
from typing import Annotated, Literal

import msgspec
from msgspec import Meta

from dynafs.core.files.name_pattern import PATTERN_LENGTH_MAX, name_pattern
from dynafs.core.files.tags import FILE_TAGS_MAX, tags_of
from dynafs.core.files.version import Version

Sort = Literal["size", "time"]
#: An object's place in a sorted search: its `rank`, and its path, which breaks ties.
Place = tuple[int, str]
_Bound = Annotated[int, Meta(ge=0, le=1 << 62)]
_Pairs = Annotated[dict[str, str | None], Meta(max_length=FILE_TAGS_MAX)]


class Criteria(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Conditions that an object has to meet, all of them. Bounds are exclusive.

    name: a shell pattern for the last part of the path; with a slash, for the whole path.
    ignore_case: applies to `name`.
    tags, metadata: the values that it must have, by name; null stands for any value.
    sort: the largest or the newest first; with `reverse`, last.
    """

    name: Annotated[str, Meta(max_length=PATTERN_LENGTH_MAX)] = ""
    ignore_case: bool = False
    larger_bytes: _Bound | None = None
    smaller_bytes: _Bound | None = None
    newer_unix_ms: _Bound | None = None
    older_unix_ms: _Bound | None = None
    tags: _Pairs = {}
    metadata: _Pairs = {}
    sort: Sort | None = None
    reverse: bool = False

    @property
    def is_by_name(self) -> bool:
        """Whether the path alone decides about a match."""
        bounds = (self.larger_bytes, self.smaller_bytes, self.newer_unix_ms, self.older_unix_ms)
        return not (self.tags or self.metadata) and all(one is None for one in bounds)

    def name_test(self) -> Callable[[str], bool]:
        """Return the function that tells whether a path matches."""
        return name_pattern(self.name, ignores_case=self.ignore_case).matches if self.name else bool

    def admits(self, version: Version, time_ms: int | None = None) -> bool:
        """Return whether a version meets the conditions other than the name.

        time_ms: stands in for the time of its last write.
        """
        size_bytes = version.size_bytes
        if self.larger_bytes is not None and size_bytes <= self.larger_bytes:
            return False
        if self.smaller_bytes is not None and size_bytes >= self.smaller_bytes:
            return False
        if self.newer_unix_ms is not None and (time_ms or version.modified_ms) <= self.newer_unix_ms:
            return False
        if self.older_unix_ms is not None and (time_ms or version.modified_ms) >= self.older_unix_ms:
            return False
        if self.tags and not _has_all(tags_of(version), self.tags):
            return False
        return not self.metadata or _has_all(version.user_metadata, self.metadata)

    def rank(self, size_bytes: int, time_ms: int) -> int:
        """Return a number that is the smaller the earlier an object comes in the order of `sort`."""
        value = size_bytes if self.sort == "size" else time_ms
        return value if self.reverse else -value


def _has_all(found: Mapping[str, str], wanted: Mapping[str, str | None]) -> bool:
    return bool(found) and all(name in found and value in (None, found[name]) for name, value in wanted.items())
