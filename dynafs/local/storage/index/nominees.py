"""Searches listing rows. Names are matched first, and a row is decoded only if more than its name matters."""

from bisect import bisect_right
from itertools import islice
from typing import NamedTuple

from dynafs.core.files.criteria import Criteria
from dynafs.core.files.name_pattern import name_pattern
from dynafs.core.wire.messages.search import Nominate
from dynafs.core.wire.records import check_rows, versions_of_each
from dynafs.local.storage.disk import Index
from dynafs.local.storage.index.scans import LAST
from dynafs.local.storage.index.stored import decode_stored

#: A scan ends early when the names that a pattern had to read have this size, so that long names take no longer turns.
MATCHED_SIZE_BYTES_MAX = 64 << 10


class Nominee(NamedTuple):
    """A row that matches. Nominees compare by their places in a sorted search.

    number: its position among the rows of its scan.
    """

    rank: int
    path: str
    row: bytes
    number: int


def scan_nominees(index: Index, request: Nominate, after: str, limit: int) -> tuple[list[Nominee], str | None, int]:
    """Search up to `limit` rows after a path. Raises StoreCorrupt.

    Returns the matches, the last path or None at the end, and the number of rows.
    """
    base = request.bucket.encode() + b"\0"
    prefix = request.prefix.encode()
    # The keys of a file's trash entries go on with a NUL.
    start = max(prefix, after.encode() + b"\1" if after else b"")
    rows = list(islice(index.scan_in_bulk("live", base + start), limit))
    del rows[bisect_right(rows, (base + prefix + LAST,)) :]
    is_end = len(rows) < limit
    criteria = request.criteria
    paths, count = _named(rows, len(base), criteria)
    numbers = list(paths)
    named = [rows[number][1] for number in numbers]
    decode_stored("record", check_rows, named)
    if criteria.is_by_name and criteria.sort is None:
        found = [Nominee(0, paths[number], row, number) for number, row in zip(numbers, named, strict=True)]
    else:
        # Any of several concurrent versions may be the one that the quorum lists.
        found = [
            Nominee(criteria.rank(one.size_bytes, one.modified_ms), paths[number], rows[number][1], number)
            for number, versions in zip(numbers, decode_stored("record", versions_of_each, named), strict=True)
            for one in versions
            if criteria.admits(one) and one.is_file
        ]
    if request.worst is not None:
        found = [one for one in found if one[:2] <= request.worst]
    return found, None if is_end and count == len(rows) else _path_in(rows[count - 1][0], len(base)), count


def _named(rows: list[tuple[bytes, bytes]], offset: int, criteria: Criteria) -> tuple[dict[int, str], int]:
    """Return the paths that match by the numbers of their rows, and how many of the rows that has covered."""
    if not criteria.name:
        return {number: _path_in(key, offset) for number, (key, _) in enumerate(rows)}, len(rows)
    pattern = name_pattern(criteria.name, ignores_case=criteria.ignore_case)
    paths: dict[int, str] = {}
    room_bytes = MATCHED_SIZE_BYTES_MAX
    for number in pattern.candidates([key for key, _ in rows]):
        if room_bytes <= 0:
            return paths, number
        path = _path_in(rows[number][0], offset)
        room_bytes -= len(path)
        if pattern.matches(path):
            paths[number] = path
    return paths, len(rows)


def _path_in(key: bytes, offset: int) -> str:
    return key[offset:].decode().partition("\0")[0]
