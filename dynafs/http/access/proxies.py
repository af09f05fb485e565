"""The address and the protocol of a client behind trusted proxies. Pure."""

import re
from functools import lru_cache
from ipaddress import IPv6Address, ip_address, ip_network

from dynafs.config import HttpSettings
from dynafs.errors import RequestInvalid
from dynafs.http.fields import Headers, items_of

#: Some load balancers append the client's port.
_WITH_PORT = re.compile(r"\[(.+)\](?::[0-9]+)?|([0-9.]+):[0-9]+")


def source_address(settings: HttpSettings, peer: str, headers: Headers) -> str:
    """Return the nearest address that is no trusted proxy. Whatever precedes it in X-Forwarded-For is the client's own
    claim. Raises RequestInvalid."""
    address, is_trusted = _hop(peer, settings.trusted_proxies)
    hops = items_of(headers, "X-Forwarded-For") if is_trusted else []
    while is_trusted and hops:
        address, is_trusted = _hop(hops.pop(), settings.trusted_proxies)
    return address


def is_secure(settings: HttpSettings, peer: str, headers: Headers) -> bool:
    """Return whether the client has connected with TLS, to this node or to a trusted proxy."""
    if "X-Forwarded-Proto" in headers and _hop(peer, settings.trusted_proxies)[1]:
        # A proxy may append to what its client has sent.
        return {one.lower() for one in items_of(headers, "X-Forwarded-Proto")} == {"https"}
    return settings.has_tls


@lru_cache(maxsize=1024)
def _hop(text: str, proxies: tuple[str, ...]) -> tuple[str, bool]:
    """Return an address in its canonical form, and whether it is one of the proxies."""
    match = _WITH_PORT.fullmatch(text)
    try:
        address = ip_address((text if match is None else match[1] or match[2]).partition("%")[0])
    except ValueError:
        raise RequestInvalid("X-Forwarded-For", f"{text[:50]!r} is not an IP address") from None
    if isinstance(address, IPv6Address):
        address = address.ipv4_mapped or address
    return str(address), any(address in ip_network(one) for one in proxies)
