"""Which parts of an upload make the file. Pure."""

from collections.abc import Callable, Mapping, Sequence
from itertools import pairwise
from typing import NamedTuple

from dynafs.core.files import Version
from dynafs.errors import PartInvalid, PartOrderInvalid, PartsIncomplete, PartTooSmall

#: The number of a part, and its version without contents.
ListedPart = tuple[int, Version]


class WantedPart(NamedTuple):
    """A part that the client lists when it completes an upload.

    etag: the ETag that the part must have, without quotes, or empty for any.
    """

    number: int
    etag: str = ""


class Completion(NamedTuple):
    """What a client asks for when it completes an upload.

    parts: the parts that make up the file; all others are dropped. None selects all stored parts, which must then be
        numbered from 1 without a gap.
    part_size_bytes_min: the minimum size of every part but the last.
    describe: called with the versions of the parts, and returns metadata that the file gets besides the upload's.
    customer_key: the request's SSE-C key; see `UploadSession.checksum_key`.
    """

    parts: Sequence[WantedPart] | None = None
    part_size_bytes_min: int = 0
    describe: Callable[[Sequence[Version]], Mapping[str, str]] = lambda _: {}
    customer_key: bytes | None = None


EVERY_PART = Completion()


def choose_parts(stored: Sequence[ListedPart], completion: Completion) -> list[ListedPart]:
    """Return the parts that make the file, in order.

    Raises PartsIncomplete, and of its kinds PartOrderInvalid, PartInvalid and PartTooSmall.
    """
    chosen = _every(stored) if completion.parts is None else _listed(dict(stored), completion.parts)
    if not chosen:
        raise PartsIncomplete("parts", "the upload has no part yet" if not stored else "no part is listed")
    for number, version in chosen[:-1]:
        if version.size_bytes < completion.part_size_bytes_min:
            raise PartTooSmall(
                "parts",
                f"part {number} has {version.size_bytes} bytes; all but the last need {completion.part_size_bytes_min}",
                number=number,
                etag=version.etag,
            )
    return chosen


def _every(stored: Sequence[ListedPart]) -> list[ListedPart]:
    for expected, (number, _) in enumerate(stored, 1):
        if number != expected:
            raise PartsIncomplete("parts", f"part {expected} is missing", number=expected)
    return list(stored)


def _listed(stored: Mapping[int, Version], wanted: Sequence[WantedPart]) -> list[ListedPart]:
    for before, after in pairwise(wanted):
        if after.number <= before.number:
            raise PartOrderInvalid("parts", f"part {after.number} is listed after part {before.number}")
    for number, etag in wanted:
        version = stored.get(number)
        if version is None:
            raise PartInvalid("parts", f"part {number} is not stored", number=number)
        if etag and etag != version.etag:
            raise PartInvalid("parts", f"part {number} has the ETag {version.etag}", number=number, etag=version.etag)
    return [(part.number, stored[part.number]) for part in wanted]
