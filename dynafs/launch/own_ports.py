"""Whether a node can have its ports, found out before it starts."""

import errno
import socket

from dynafs.config import Settings, joined, split_address
from dynafs.config.interfaces import socket_addresses


def bind_error(address: str, kind: int = socket.SOCK_STREAM, *, is_shared: bool = False) -> OSError | None:
    """Return why HOST:PORT cannot be bound, None if it can."""
    try:
        for family, where in socket_addresses(*split_address(address)):
            with socket.socket(family, kind) as probe:
                probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, kind == socket.SOCK_STREAM)
                probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, is_shared)
                if family == socket.AF_INET6:
                    probe.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)  # like the node's listeners
                probe.bind(where)
    except OSError as error:
        return error
    return None


def taken_ports(settings: Settings, *, with_shared: bool = False) -> list[str]:
    """Return the node's addresses that another process holds, each with its setting."""
    port = settings.node.gossip_port
    gossip = joined(split_address(settings.peer_listen)[0], port) if port else ""
    sites = settings.website.listen if with_shared or not settings.node.machine else ""
    wanted = (
        ("HTTP", settings.http.shared_listen if with_shared else "", socket.SOCK_STREAM),
        ("S3", settings.s3.shared_listen if with_shared else "", socket.SOCK_STREAM),
        ("http.listen", settings.http.listen, socket.SOCK_STREAM),
        ("s3.listen", settings.s3.listen, socket.SOCK_STREAM),
        ("website.listen", sites, socket.SOCK_STREAM),
        ("node.listen", settings.peer_listen, socket.SOCK_STREAM),
        ("node.gossip_port", gossip, socket.SOCK_STREAM),
        ("node.gossip_port", gossip, socket.SOCK_DGRAM),
    )
    taken = (
        f"{address} ({field})"
        for field, address, kind in wanted
        if address and (error := bind_error(address, kind)) and error.errno == errno.EADDRINUSE
    )
    return list(dict.fromkeys(taken))
