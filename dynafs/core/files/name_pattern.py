"""Shell patterns for the names of objects, matched in linear time.

`*` is any text without a slash, `?` one such character, and `[a-z]` or `[!a-z]` one of a set. `**` is any text, and
`**/` any number of folders. A pattern with a slash has to match the whole path, and any other its last part. A
slash at its beginning stands for the top of the bucket.

Regular expressions backtrack. Here each bit of a number says that the text so far matches a part of the pattern, so
every character is looked at once (Baeza-Yates and Gonnet's shift-and, 1992).
"""

import re
import unicodedata
from bisect import bisect_right
from collections.abc import Sequence
from functools import lru_cache

PATTERN_LENGTH_MAX = 1024
_PIECE = re.compile(r"(?<=/)\*\*/|\*+|\[!?+.[^]]*+]|.", re.DOTALL)
_RANGE = re.compile(r"(.)(?:-(.))?", re.DOTALL)


class NamePattern:
    """A compiled pattern. Bit n of a state is set if the first n characters, sets and `?` have been matched."""

    def __init__(self, text: str, *, ignores_case: bool) -> None:
        self._ignores_case = ignores_case
        self._is_of_path = "/" in text
        pieces = _PIECE.findall("/" + (_folded(text) if ignores_case else text).removeprefix("/"))
        #: the states that are followed by `*` or `**`, by `**`, and by `**/`
        self._stars = self._long_stars = self._folders = 0
        self._slashes = self._negated = 0
        ranges: list[tuple[int, int, int]] = []
        bit = 1
        for piece in pieces:
            if piece == "**/":
                self._folders |= bit
            elif piece[0] == "*":
                self._stars |= bit
                self._long_stars |= bit if len(piece) > 1 else 0
            else:
                bit <<= 1
                self._slashes |= bit if piece == "/" else 0
                self._negated |= bit if piece == "?" or piece.startswith("[!") else 0
                members = "" if piece == "?" else piece[1:-1].removeprefix("!") or piece
                ranges += [(ord(low), ord(high or low) + 1, bit) for low, high in _RANGE.findall(members)]
        self._end = bit
        #: the code points at which the masks change; each has the states that its characters lead to
        self._cuts = sorted({edge for low, stop, _ in ranges for edge in (low, stop)})
        self._masks = [0] * (len(self._cuts) + 1)
        for low, stop, bit in ranges:
            for number in range(bisect_right(self._cuts, low), bisect_right(self._cuts, stop)):
                self._masks[number] |= bit
        plain = "".join(piece if len(piece) == 1 and piece not in "*?" else "/" for piece in pieces)
        #: the longest text that every match contains
        self._needle = max(plain.split("/"), key=len)

    def candidates(self, keys: Sequence[bytes]) -> list[int]:
        """Return the positions of the keys that may match, at a small part of the cost. Each has a path in UTF-8."""
        needle = self._needle
        if self._ignores_case:
            return [number for number, key in enumerate(keys) if needle in _folded(key.decode())]
        encoded = needle.encode()
        return [number for number, key in enumerate(keys) if key.find(encoded) >= 0]

    def matches(self, path: str) -> bool:
        """Return whether an object's path matches. The marker of a folder matches by the folder's name."""
        if self._ignores_case:
            path = _folded(path)
        state = 1
        folders = 0
        for char in "/" + (path if self._is_of_path else path.removesuffix("/").rpartition("/")[2]):
            if char == "/":
                state = state << 1 & self._slashes | state & self._long_stars | folders
                folders = state & self._folders
            else:
                mask = self._masks[bisect_right(self._cuts, ord(char))] ^ self._negated
                state = state << 1 & mask | state & self._stars
        return bool(state & self._end)


#: All steps of a search use the same pattern.
name_pattern = lru_cache(maxsize=64)(NamePattern)


def _folded(text: str) -> str:
    """macOS sends accents as characters of their own."""
    return text.lower() if text.isascii() else unicodedata.normalize("NFC", text.casefold())
