"""Tags: short labels of files and buckets. They are stored as a JSON object, in the order of their keys."""

import re
from collections.abc import Iterable, Mapping

import msgspec

from dynafs.core.files.version import TAGS_FIELD, Version
from dynafs.errors import RequestInvalid

#: The bucket's setting with its tags.
SETTING = "tags"
FILE_TAGS_MAX = 10
BUCKET_TAGS_MAX = 50
#: Both limits are in characters.
KEY_SIZE_MAX = 128
VALUE_SIZE_MAX = 256
_TEXT = re.compile(r"[\w .:/=+@-]*")
_ALLOWED = "letters, digits, spaces and _.:/=+-@"
_decoder = msgspec.json.Decoder(dict[str, str])


def encoded_tags(pairs: Iterable[tuple[str, str]], count_max: int) -> str:
    """Return tags as they are stored, empty for none. Raises RequestInvalid, whose evidence `at` has the key."""
    found: dict[str, str] = {}
    for key, value in pairs:
        if not 0 < len(key) <= KEY_SIZE_MAX or not _TEXT.fullmatch(key) or key.lower().startswith("aws:"):
            reason = f"a tag key has 1 to {KEY_SIZE_MAX} {_ALLOWED}, and does not begin with aws:"
            raise RequestInvalid("tags", reason, at=[key])
        if len(value) > VALUE_SIZE_MAX or not _TEXT.fullmatch(value):
            raise RequestInvalid("tags", f"a tag value has at most {VALUE_SIZE_MAX} {_ALLOWED}", at=[key])
        if key in found:
            raise RequestInvalid("tags", "two tags have the same key", at=[key])
        found[key] = value
    if len(found) > count_max:
        raise RequestInvalid("tags", f"there can be at most {count_max} tags")
    return msgspec.json.encode(found, order="sorted").decode() if found else ""


def decoded_tags(stored: str) -> Mapping[str, str]:
    """Return the stored tags by their keys. An empty string stands for no tags."""
    return _decoder.decode(stored) if stored else {}


def has_tags(version: Version, wanted: Mapping[str, str] | None) -> bool:
    """Return whether a file has all these tags, and possibly others."""
    return not wanted or wanted.items() <= tags_of(version).items()


def tags_of(version: Version) -> Mapping[str, str]:
    """Return the tags of a file."""
    return decoded_tags(version.metadata.get(TAGS_FIELD, ""))
