"""Text beyond ASCII in the metadata of files, as it stands in header fields.

Problem: some HTTP libraries, such as that of Rust's `object_store`, refuse a response with one byte beyond ASCII in its
fields. Their programs cannot read such a file at all.

Rule: as on Amazon, the text goes out as an encoded word (RFC 2047). Programs that copy files send that word back as it
came; it is stored as the text, which the native API shows.
"""

import re
from base64 import b64decode, b64encode

_WORD = re.compile(r"=\?UTF-8\?B\?([A-Za-z0-9+/=]+)\?=")
_CONTROL = re.compile("[\x00-\x08\x0a-\x1f\x7f]")


def encoded(value: str) -> str:
    """Return a value in ASCII."""
    return value if value.isascii() else f"=?UTF-8?B?{b64encode(value.encode()).decode()}?="


def decoded(value: str) -> str:
    """Return the text of a word that `encoded` has made, if a header can hold it, and any other value unchanged.

    Either way, `encoded` turns the result back into the value.
    """
    word = _WORD.fullmatch(value)
    if word is None:
        return value
    try:
        text = b64decode(word[1], validate=True).decode()
    except ValueError:
        return value
    return text if encoded(text) == value and not _CONTROL.search(text) else value
