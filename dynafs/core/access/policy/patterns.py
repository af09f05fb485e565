"""Patterns with `*`, `?` and variables.

The pieces between stars have fixed lengths, so taking the leftmost match of each is enough and nothing backtracks.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import cached_property, lru_cache, partial

from dynafs.core.access.policy.condition_keys import JWT, SINGLE_CLAIMS

#: The values of variables: a user name, or that followed by `SINGLE_CLAIMS`. Empty ones are missing.
User = str | tuple[str, ...]

USERS_CACHED_MAX = 128
_SYMBOLS = re.compile(r"\$\{[^}]*\}?|.", re.DOTALL)
_NOT_LITERAL = re.compile(r"\$\{[^}]*\}?|[*?]")
_ESCAPES = {"${*}": "*", "${?}": "?", "${$}": "$"}
#: {variable: its index in a `User`}
_USER_VARIABLES = {"${aws:username}": 0, "${aws:userid}": 0} | {
    f"${{{JWT}{name}}}": at for at, name in enumerate(SINGLE_CLAIMS, 1)
}


def web_user(name: str, claims: Mapping[str, Sequence[str]]) -> User:
    """Return the policy variables of a web identity.

    A claim with a slash is left out, because it could name a folder within that of another user.
    """
    found = map(claims.get, SINGLE_CLAIMS)
    return (name, *[one[0] if one and len(one) == 1 and "/" not in one[0] else "" for one in found])


def has_user_variable(text: str) -> bool:
    """Return whether a text depends on the caller. Raises ValueError for an unknown variable."""
    variables = [symbol for symbol in _SYMBOLS.findall(text) if len(symbol) > 1 and symbol not in _ESCAPES]
    for variable in variables:
        if variable.lower() not in _USER_VARIABLES:
            advice = "use ${aws:username}, or a claim with one value such as ${jwt:sub}"
            raise ValueError(f"the variable {variable[:100]!r} is not supported; {advice}")
    return bool(variables)


def fixed_start(text: str) -> str:
    """Return what all matches of a pattern start with, for any user."""
    return _NOT_LITERAL.split(text, 1)[0]


def longest_literal(text: str) -> str:
    """Return a text that all matches of a pattern contain, for any user.

    The pattern's start is left out, since all patterns for one bucket share it.
    """
    return max(_NOT_LITERAL.split(text)[1:], key=len, default="")


def substituted(text: str, user: User) -> str:
    """Return a text with its variables replaced."""
    return _NOT_LITERAL.sub(lambda found: _literal(found[0], user), text) if "${" in text else text


def _literal(symbol: str, user: User) -> str:
    if len(symbol) == 1 or symbol in _ESCAPES:
        return _ESCAPES.get(symbol, symbol)
    at = _USER_VARIABLES.get(symbol.lower(), 0)
    return user[at] if isinstance(user, tuple) else "" if at else user


@lru_cache(maxsize=256)  # a pattern with a variable is parsed for each user
def _parts(text: str) -> tuple[str, str, str]:
    """Return a pattern up to its first wildcard, the rest, and its `longest_literal`."""
    end = next((one.start() for one in _NOT_LITERAL.finditer(text) if one[0] in ("*", "?")), len(text))
    return text[:end], text[end:], longest_literal(text)


class Pattern:
    """One pattern with wildcards.

    head: the text before its first wildcard.
    text: all of it, with the values of its variables.
    """

    def __init__(self, text: str, user: User = "") -> None:
        """Parse a pattern. `user` supplies the values of its variables, in which wildcards count as plain text."""
        self._source = text
        self._user = user
        head, rest, self._needle = _parts(text)
        self.head = substituted(head, user)
        self.text = self.head + substituted(rest, user)
        self.is_exact = not rest
        self.is_prefix = bool(rest) and not rest.strip("*")
        self.is_open_ended = rest.endswith("*")

    @cached_property
    def _pieces(self) -> list[list[str]]:
        """A regular expression for each character of each piece."""
        pieces: list[list[str]] = [[]]
        for symbol in _SYMBOLS.findall(self._source):
            if symbol == "*":
                pieces.append([])
            else:
                pieces[-1] += "." if symbol == "?" else map(re.escape, _literal(symbol, self._user))
        return pieces

    @cached_property
    def _compiled(self) -> list[re.Pattern[str]]:
        return [re.compile("".join(piece), re.DOTALL) for piece in self._pieces]

    def matches(self, text: str) -> bool:
        """Return whether the whole text matches."""
        if self._needle not in text:
            return False
        pieces = self._compiled
        if len(pieces) == 1:
            return pieces[0].fullmatch(text) is not None
        start = len(self._pieces[0])
        end = len(text) - len(self._pieces[-1])
        if start > end or not pieces[0].match(text) or not pieces[-1].match(text, end):
            return False
        for piece in pieces[1:-1]:
            found = piece.search(text, start, end)
            if found is None:
                return False
            start = found.end()
        return True

    def may_extend(self, start: str) -> bool:
        """Return whether some longer text with this start matches."""
        if not (start.startswith(self.head) or self.head.startswith(start)):
            return False
        if self.is_prefix:
            return True
        first = self._pieces[0]
        if len(self._pieces) == 1 and len(first) <= len(start):
            return False
        return all(one in (".", re.escape(character)) for one, character in zip(first, start, strict=False))


class Patterns:
    """Alternative patterns. Most are exact or end with their only star, and take one call for all of them."""

    def __init__(self, patterns: Iterable[Pattern]) -> None:
        self.all = tuple(patterns)
        self._exact = frozenset(one.head for one in self.all if one.is_exact)
        self._prefixes = tuple(one.head for one in self.all if one.is_prefix)
        self._others = tuple(one for one in self.all if not one.is_exact and not one.is_prefix)

    def matches(self, text: str) -> bool:
        """Return whether one of them matches."""
        if text.startswith(self._prefixes) or text in self._exact:
            return True
        for one in self._others:  # noqa: SIM110 - a generator costs more than the match
            if one.matches(text):
                return True
        return False

    def matches_below(self, start: str) -> bool | None:
        """Return whether longer texts with this start match, None if that depends on their rest."""
        if start.startswith(self._prefixes) or any(one.is_open_ended and one.matches(start) for one in self._others):
            return True
        return None if any(one.may_extend(start) for one in self.all) else False


def resolvable(texts: Iterable[str], user: User) -> list[str]:
    """Return the texts that can match for a user. A variable without a value matches nothing."""
    return [text for text in texts if all(_literal(symbol, user) for symbol in _NOT_LITERAL.findall(text))]


def patterns_for(texts: Iterable[str], user: User) -> Patterns:
    """Return the patterns of a user."""
    return Patterns(Pattern(text, user) for text in resolvable(texts, user))


def per_user[T](texts: Sequence[str], compile_for: Callable[[Sequence[str], User], T]) -> Callable[[User], T]:
    """Return a lookup by user. It compiles the texts once, or once for each recent user if they have variables."""
    if any(map(has_user_variable, texts)):
        return lru_cache(USERS_CACHED_MAX)(partial(compile_for, texts))
    compiled = compile_for(texts, "")
    return lambda _: compiled


def rests_after(pattern: str, start: str) -> set[str]:
    """Return the patterns of which one must match what follows `start` for the whole text to match."""
    if "*" not in (head := pattern[: len(start)]) and "?" not in head:
        return {pattern[len(start) :]} if head == start else set()
    rests = {pattern}
    for character in start:
        rests = {rest for one in rests for rest in _after(one, character)}
    return rests


def _after(pattern: str, character: str) -> Iterator[str]:
    if pattern.startswith("*"):
        yield pattern
        yield from _after(pattern.lstrip("*"), character)
    elif pattern.startswith(("?", character)):
        yield pattern[1:]
