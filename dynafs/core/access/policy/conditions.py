"""Conditions: an operator that compares the values of one key with those in the policy."""

from collections.abc import Callable, Sequence
from functools import partial
from ipaddress import IPv4Network, IPv6Network, ip_network
from operator import eq, ge, gt, le, lt
from typing import NamedTuple, Self

from dynafs.core.access.policy.condition_keys import (
    ANONYMOUS_USER_ID,
    TAG_NAMES,
    Kind,
    has_kind,
    parse_address,
    parse_bool,
    parse_date,
    parse_number,
)
from dynafs.core.access.policy.patterns import User, patterns_for, per_user, resolvable, substituted

#: Tests one value of a request. Raises ValueError for one of another type.
_Test = Callable[[str], bool]
#: Takes the policy's values and the user. Raises ValueError.
_Compiler = Callable[[Sequence[str], User], _Test]
#: {IP version: shortest prefix that Amazon does not count as public}
_NARROW_PREFIX = {4: 8, 6: 32}


def _equals(fold: Callable[[str], str], texts: Sequence[str], user: User) -> _Test:
    wanted = {fold(substituted(text, user)) for text in resolvable(texts, user)}
    return lambda value: fold(value) in wanted


def _like(texts: Sequence[str], user: User) -> _Test:
    return patterns_for(texts, user).matches


def _compares(
    parse: Callable[[str], float], compare: Callable[[float, float], bool], texts: Sequence[str], _user: User
) -> _Test:
    bounds = [parse(text) for text in texts]
    return lambda value: any(map(partial(compare, parse(value)), bounds))


def _network(text: str) -> IPv4Network | IPv6Network:
    try:
        found = ip_network(text, strict=False)
    except ValueError:
        raise ValueError(f"{text[:100]!r} is not an address or a network such as 192.0.2.0/24") from None
    if isinstance(found, IPv6Network) and found.network_address.ipv4_mapped:
        raise ValueError(f"write {text[:100]!r} in IPv4 notation")
    return found


def _within(texts: Sequence[str], _user: User) -> _Test:
    networks = [_network(text) for text in texts]
    return lambda value: any(parse_address(value) in network for network in networks)


_ORDERS = {"Equals": eq, "LessThan": lt, "LessThanEquals": le, "GreaterThan": gt, "GreaterThanEquals": ge}
_COMPILERS: dict[str, tuple[Kind, _Compiler]] = {
    "StringEquals": ("String", partial(_equals, str)),
    "StringEqualsIgnoreCase": ("String", partial(_equals, str.casefold)),
    "StringLike": ("String", _like),
    "Bool": ("Bool", partial(_compares, parse_bool, eq)),
    "Null": ("String", partial(_compares, parse_bool, eq)),
    "IpAddress": ("Ip", _within),
    **{f"Numeric{name}": ("Numeric", partial(_compares, parse_number, order)) for name, order in _ORDERS.items()},
    **{f"Date{name}": ("Date", partial(_compares, parse_date, order)) for name, order in _ORDERS.items()},
}
_NEGATED = (
    "StringNotEquals",
    "StringNotEqualsIgnoreCase",
    "StringNotLike",
    "NumericNotEquals",
    "DateNotEquals",
    "NotIpAddress",
)


class Operator(NamedTuple):
    """A condition operator, split into its parts.

    base: its name without Not, IfExists and the set qualifier.
    for_all: whether every value of the request must pass, rather than at least one.
    """

    base: str
    is_negated: bool
    for_all: bool
    if_exists: bool

    @classmethod
    def parse(cls, name: str) -> Self:
        """Return the operator of a name. Raises ValueError."""
        rest = name.partition(":")[2] if name.startswith(("ForAnyValue:", "ForAllValues:")) else name
        plain = rest.removesuffix("IfExists")
        is_negated = plain in _NEGATED
        base = plain.replace("Not", "") if is_negated else plain
        if base not in _COMPILERS or (base == "Null" and name != base):
            raise ValueError(f"the condition operator {name[:100]!r} is not supported")
        return cls(base, is_negated, is_negated if rest == name else name.startswith("ForAll"), plain != rest)


class Condition:
    """One key under one operator."""

    def __init__(self, operator: Operator, key: str, texts: Sequence[str]) -> None:
        """Compile the condition. Raises ValueError if the key or a value does not suit the operator."""
        kind, compiler = _COMPILERS[operator.base]
        if not has_kind(key, kind):
            raise ValueError(f"{kind} operators do not apply to {key}")
        self.operator = operator
        self.key = key
        self.texts = texts
        self.is_on_tag = key.startswith(tuple(TAG_NAMES))
        self._test_for = per_user(texts, compiler)
        self._test_for("")  # a variable where a number belongs must fail now

    def holds(self, values: Sequence[str], user: User) -> bool:
        """Return whether the values of a request pass."""
        base, is_negated, for_all, if_exists = self.operator
        test = self._test_for(user)
        if base == "Null":
            return test("false" if values else "true")
        for value in values:
            try:
                passes = test(value) != is_negated
            except ValueError:
                passes = is_negated
            if passes != for_all:
                return passes
        return for_all or (if_exists and not values)

    @property
    def names_callers(self) -> bool:
        """Whether only fixed users or narrow networks pass, which keeps a statement from being public."""
        base, *loosened = self.operator
        if any(loosened):
            return False
        if (base, self.key) == ("IpAddress", "aws:sourceip"):
            return all(one.prefixlen >= _NARROW_PREFIX[one.version] for one in map(_network, self.texts))
        is_fixed = set("*?$").isdisjoint("".join(self.texts)) and not self.holds((ANONYMOUS_USER_ID,), "")
        return base.startswith("String") and self.key == "aws:userid" and is_fixed
