"""URLs of nodes, and names quoted for them."""

from collections.abc import Callable
from urllib.parse import quote

from yarl import URL

from dynafs.core.files.name import quote_path
from dynafs.errors import NameInvalid, RequestInvalid


def check_url(text: str) -> None:
    """Raise RequestInvalid unless this can be the URL of a node."""
    try:
        url = URL(text)
        is_usable = (
            url.scheme in ("http", "https") and bool(url.host) and not url.user and not any(c in text for c in "?# ")
        )
    except ValueError:
        is_usable = False
    if not is_usable or not text.isprintable():
        raise RequestInvalid("url", f"{text[:200]!r} is not the URL of a node; use http://HOST:PORT")


def quoted(text: str, field: str, encode: Callable[[str], str] = lambda text: quote(text, safe="")) -> str:
    """Return text for a URL. Raises NameInvalid when it is not UTF-8."""
    try:
        return encode(text)
    except UnicodeEncodeError:
        raise NameInvalid(field, f"'{text}' is not valid UTF-8") from None


def quoted_name(bucket: str, path: str) -> str:
    """Return BUCKET/PATH for a URL."""
    return f"{quoted(bucket, 'bucket')}/{quoted(path, 'path', quote_path)}"
