"""Content types by file extension."""

import mimetypes
from functools import lru_cache

UNKNOWN = "application/octet-stream"
#: A compressed file has the type of its compression: without Content-Encoding, `page.html.gz` is no HTML for a browser.
_WRAPPERS = {
    "gzip": "application/gzip",
    "bzip2": "application/x-bzip2",
    "xz": "application/x-xz",
    "compress": "application/x-compress",
}
#: Common types that would otherwise depend on the version of Python, or on /etc/mime.types.
_ENDINGS = {
    "zst": "application/zstd", "lz4": "application/x-lz4", "lzma": "application/x-lzma", "lz": "application/x-lzip",
    "7z": "application/x-7z-compressed", "rar": "application/vnd.rar", "apk": "application/vnd.android.package-archive",
    "md": "text/markdown", "log": "text/plain", "ics": "text/calendar", "js": "text/javascript",
    "mjs": "text/javascript", "xml": "application/xml", "yaml": "application/yaml", "yml": "application/yaml",
    "webp": "image/webp", "m4v": "video/mp4", "mkv": "video/x-matroska", "ogv": "video/ogg",
    "m4a": "audio/mp4", "flac": "audio/flac", "ogg": "audio/ogg", "opus": "audio/ogg", "wav": "audio/x-wav",
    "woff": "font/woff", "woff2": "font/woff2", "ttf": "font/ttf", "otf": "font/otf",
    "docx": "application/vnd.openxmlformats-officedocument.wordprocessingml.document",
    "xlsx": "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet",
    "pptx": "application/vnd.openxmlformats-officedocument.presentationml.presentation",
    "odt": "application/vnd.oasis.opendocument.text", "ods": "application/vnd.oasis.opendocument.spreadsheet",
    "odp": "application/vnd.oasis.opendocument.presentation", "rtf": "application/rtf", "epub": "application/epub+zip",
}  # fmt: skip


def guess_content_type(path: str) -> str:
    """Return the content type that a file's name suggests."""
    stem, _, ending = path.rpartition("/")[2].lstrip(".").rpartition(".")
    return _type_of(ending.lower()) if stem else UNKNOWN


@lru_cache(maxsize=256)
def _type_of(ending: str) -> str:
    """Return the content type of names that end like this, after the last dot."""
    found, encoding = mimetypes.guess_type(f"/name.{ending}")
    if encoding is not None:
        found = _WRAPPERS.get(encoding)
    found = _ENDINGS.get(ending, found or UNKNOWN)
    # A page declares its own encoding, which a charset in the header would override.
    return f"{found}; charset=utf-8" if found.startswith("text/") and found != "text/html" else found
