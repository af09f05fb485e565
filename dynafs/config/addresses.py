"""HOST:PORT: splitting, joining, and checks whether other machines can reach it."""

import ipaddress
from functools import lru_cache

from dynafs.core.ring.names import excerpt, split_address
from dynafs.errors import RequestInvalid

__all__ = [
    "client_network",
    "has_host_name",
    "is_loopback",
    "is_loopback_host",
    "is_unspecified",
    "is_within",
    "joined",
    "network_of",
    "split_address",
]

IPV6_HOST_PREFIX = 64


def joined(host: str, port: int) -> str:
    """Return HOST:PORT or [IPv6]:PORT."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def has_host_name(address: str) -> bool:
    """Return whether the host of HOST:PORT is a name, and not an IP address."""
    try:
        ipaddress.ip_address(split_address(address)[0])
    except ValueError:
        return True
    return False


def is_loopback(address: str) -> bool:
    """Return whether only this machine can reach HOST:PORT."""
    return is_loopback_host(split_address(address)[0])


def is_loopback_host(host: str) -> bool:
    """Return whether a name or an IP address stands for the machine that uses it."""
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        # Host names ignore case and can end with the dot of the root.
        return host.lower().removesuffix(".") == "localhost"


def network_of(host: str) -> str:
    """Return the network under which limits count an IP address.

    For IPv4 this is the address itself. For IPv6 it is the /64, within which a host chooses its address freely.
    """
    try:
        address = ipaddress.ip_address(host.strip("[]"))
    except ValueError:
        return host
    if isinstance(address, ipaddress.IPv4Address):
        return str(address)
    if address.ipv4_mapped is not None:
        return str(address.ipv4_mapped)
    return str(ipaddress.ip_network((int(address), IPV6_HOST_PREFIX), strict=False))


def client_network(text: str) -> str:
    """Return the network that a filter by client names, empty for no filter. Raises RequestInvalid."""
    try:
        return text and str(ipaddress.ip_network(text, strict=False))
    except ValueError:
        raise RequestInvalid("client", f"{excerpt(text)}: use an IP address, or a network such as 10.0.0.0/8") from None


@lru_cache(maxsize=1024)
def is_within(host: str, network: str) -> bool:
    """Return whether an IP address is in a network, also as an IPv4-mapped one. False if either is malformed."""
    try:
        found = ipaddress.ip_address(host)
        wanted = ipaddress.ip_network(network, strict=False)
    except ValueError:
        return False
    return found in wanted or (isinstance(found, ipaddress.IPv6Address) and (found.ipv4_mapped or found) in wanted)


def is_unspecified(address: str) -> bool:
    """Return whether HOST:PORT means all addresses of a machine, which is valid for listening only."""
    try:
        return ipaddress.ip_address(split_address(address)[0]).is_unspecified
    except ValueError:
        return False
