"""A client's text as logs and traces may show it. Pure.

Their readers must not be able to use signed URLs, nor see tokens, passwords, keys or the codes of logins. Clients spell
these in many ways, so a query shows only the values of fields that are known to be harmless.
"""

import re
from urllib.parse import unquote

HIDDEN = "..."
#: Size of a request target in the log of a failure.
LOGGED_SIZE_MAX = 500
#: Size of the value of a header, anywhere.
FIELD_SIZE_MAX = 200
_HARMLESS = frozenset({
    "action", "after", "at", "bucket", "bypass_governance", "consistency", "deep", "deleted", "delimiter", "dry_run",
    "durationseconds", "encoding-type", "events", "expires", "fetch-owner", "force", "key-marker", "ldapusername",
    "limit", "list-type", "marker", "max-buckets", "max-keys", "max-parts", "max-uploads", "names", "node",
    "part-number-marker", "partnumber", "path", "prefix", "r", "response-content-disposition", "response-content-type",
    "rolearn", "rolesessionname", "size", "start-after", "suffix", "trash", "upload-id-marker", "uploadid", "version",
    "version-id-marker", "version_id", "versionid", "w", "watch", "x-amz-algorithm", "x-amz-date", "x-amz-expires",
    "x-amz-signedheaders", "x-id", "bucket_id",
})  # fmt: skip
#: Short words. Anything else in the place of a name may be a value that has lost its own.
_NAME = re.compile(r"(?:[a-z]{1,18}[-_]){0,8}(?:[a-z]{1,18}|md5|sha256)|", re.IGNORECASE)
#: What precedes the code of a character in a URL, in JSON or in a string literal. A shell may drop the backslash.
_ESCAPE = r"(?:%(?:25){0,3}|(?:\\{0,4}|%(?:25){0,3}5C)(?:u00|x))"
_SEPARATOR = rf"(?:[?&;#]|{_ESCAPE}(?:3F|26|3B|23))"
_EQUALS = rf"(?:=|{_ESCAPE}3D)"
_SENSITIVE = "(?:signature|token|password|secret|credential|keyid|customer-key(?:-md5)?)"
#: The id of a link to a folder, if its secret follows. Some mail programs encode the `#` between them.
_LINK = rf"[0-9a-f]{{16}}(?:#|{_ESCAPE}23)(?=[0-9a-f]{{20}})"
#: A client that encodes a signed URL once too often sends its query as a part of the path, or of another value.
_STRAY_FIELD = re.compile(
    rf"(?:(?:{_SEPARATOR}|x-amz-)[a-z_-]{{0,50}}{_SENSITIVE}|{_SEPARATOR}(?:key|code)){_EQUALS}|{_LINK}", re.IGNORECASE
)
#: Within a value, anything may have replaced the separator. Paths keep more, since token=1 is a usual name of a folder.
_FIELD_IN_VALUE = re.compile(rf"(?:{_SENSITIVE}|key|{_SEPARATOR}code){_EQUALS}|{_LINK}", re.IGNORECASE)
#: A name means the same with percent-encoded letters, digits or dashes.
_NEEDLESS_ESCAPE = re.compile("%(2D|5F|3[0-9]|[46][1-9A-F]|[57][0-9A])", re.IGNORECASE)
_USER = re.compile(r"^([a-z]+://)[^/]*@", re.IGNORECASE)
#: A token, ID.SECRET, is easily pasted for its id. Few ids go on for so long after a dot.
_TOKEN_FOR_ID = re.compile(r"(/v1/(?:keys|accounts)/[^/.]+\.)[^/]{16,}")


def redacted(target: str) -> str:
    """Return a request target without secrets."""
    path, mark, query = _NEEDLESS_ESCAPE.sub(lambda escape: unquote(escape[0]), target).partition("?")
    path = _TOKEN_FOR_ID.sub(rf"\1{HIDDEN}", _USER.sub(r"\1", path))
    return without_stray_query(path) + mark + "&".join(map(_redacted_field, query.split("&")))


def _redacted_field(field: str) -> str:
    name, mark, value = field.partition("=")
    if name.lower() in _HARMLESS:
        return name + mark + _cut_after(_FIELD_IN_VALUE, value)
    return name + mark + (value and HIDDEN) if _NAME.fullmatch(name) else HIDDEN


def without_stray_query(text: str) -> str:
    """Return a path or value up to the first secret field of a query that has slipped into it."""
    return _cut_after(_STRAY_FIELD, text)


def _cut_after(field: re.Pattern[str], text: str) -> str:
    found = field.search(text)
    return text if found is None else text[: found.end()] + HIDDEN


def bounded(text: str, size_max: int) -> str:
    """Return a text with a bounded length, and without the surrogates that encoders refuse."""
    if text.isascii():
        return text[:size_max]
    return text[:size_max].encode("utf-8", "backslashreplace").decode()[:size_max]
