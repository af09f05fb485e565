"""The header section of a fast-path request, and the headers that send a request to the general path. Pure.

Problem: browsers, proxies, tracers and SDKs add headers without end, so no list of harmless ones is ever complete.

Rule: both paths pass all headers to the same code for signatures, policies, origins and addresses. Only those that the
general path alone reads are listed, and a request with one of them is left to it.

Tested: `tests/http/s3/test_both_paths.py` records what each path reads, and fails when a list lacks a name.
"""

import re
from collections.abc import Iterable
from functools import lru_cache

import msgspec
from multidict import CIMultiDict, CIMultiDictProxy

from dynafs.config import HttpSettings
from dynafs.http.headers.fields import CONDITION_FIELDS

#: Of a head that is taken here, unless the limits of the settings are lower.
HEAD_SIZE_BYTES_MAX = 4096
#: Half of what aiohttp's parser takes.
FIELDS_MAX = 64
#: Header sections that each parser keeps.
SECTIONS_MAX = 512
#: Size of the largest one that is kept.
KEPT_SIZE_BYTES_MAX = 1024
#: Lists of names that each parser keeps.
NAME_LISTS_MAX = 64
#: Header lines whose values are printable and have no space at either end, and the empty line.
_SECTION = re.compile(rb"(?:[A-Za-z0-9_.-]+: (?:[!-~][ -~]*(?<! ))?\r\n)+\r\n")
_FIELD = re.compile(r"([^:]+): ([^\r]*)\r\n")
#: aiohttp's parser acts on these.
_OF_PARSER = frozenset({"proxy-connection", "sec-websocket-key1", "upgrade"})
#: They say how and when a body is sent.
FRAMING_FIELDS = frozenset({"expect", "transfer-encoding"})
#: Each proxy on the way may add a line.
_REPEATABLE = frozenset({"forwarded", "via", "x-forwarded-for"})


def head_size_bytes_max(settings: HttpSettings) -> int:
    """Return the size up to which a head is within all limits."""
    return min(HEAD_SIZE_BYTES_MAX, settings.header_size_bytes_max, settings.headers_total_size_bytes_max)


class FastHead(msgspec.Struct, frozen=True):
    """What the fast parser has read of a request.

    path: the request target, still percent-encoded. Only the targets of S3 requests include a query.
    has_conditions: whether it has a precondition or a range.
    body: the part of the body that arrived with the headers.
    missing_bytes: the size of the rest, or None if the body uses chunked transfer coding.
    """

    method: str
    path: str
    headers: CIMultiDictProxy[str]
    has_conditions: bool
    body: bytes = b""
    missing_bytes: int | None = 0


class Section(msgspec.Struct, frozen=True):
    """The headers of a fast-path request."""

    headers: CIMultiDictProxy[str]
    has_conditions: bool


class _Names(msgspec.Struct, frozen=True):
    """What the names of a section say."""

    fit_fast_path: bool
    has_conditions: bool


class SectionParser:
    """Parses the header sections of one kind of fast-path request."""

    def __init__(self, left: Iterable[str] = (), left_prefixes: Iterable[str] = ()) -> None:
        """Set up a parser with empty caches.

        left, left_prefixes: the names and name prefixes of the headers that only the general path reads.
        """
        self._left = _OF_PARSER.union(map(str.lower, left))
        self._left_prefixes = tuple(map(str.lower, left_prefixes))
        self._sorted = lru_cache(maxsize=NAME_LISTS_MAX)(self._sort)
        #: `parse` for lines of up to KEPT_SIZE_BYTES_MAX that a client is likely to repeat byte for byte
        self.parse_repeated = lru_cache(maxsize=SECTIONS_MAX)(self.parse)

    def parse(self, lines: bytes) -> Section | None:
        """Return what header lines and the empty line behind them say; None unless they fit the fast path."""
        if not _SECTION.fullmatch(lines):
            return None
        pairs = _FIELD.findall(lines.decode())
        names = self._sorted(next(zip(*pairs, strict=True)))
        headers: CIMultiDictProxy[str] = CIMultiDictProxy(CIMultiDict(pairs))
        if not names.fit_fast_path or ("Connection" in headers and headers["Connection"].lower() != "keep-alive"):
            return None
        return Section(headers, names.has_conditions)

    def _sort(self, sent: tuple[str, ...]) -> _Names:
        names = [name.lower() for name in sent]
        single = [name for name in names if name not in _REPEATABLE]
        is_left = any(name in self._left or name.startswith(self._left_prefixes) for name in names)
        is_well_formed = "host" in names and len(names) <= FIELDS_MAX and len(set(single)) == len(single)
        return _Names(is_well_formed and not is_left, not CONDITION_FIELDS.isdisjoint(names))
