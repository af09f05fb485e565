"""Drops the packets to some ports of loopback, in a network namespace that the caller has made."""

import socket
import subprocess
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

_TABLE = 7


def ip(command: str) -> None:
    """Run a command of iproute2."""
    subprocess.run(["ip", *command.split()], check=True)


def prepare_network() -> None:
    """Bring loopback up, and add a device that nobody reads. Unlike a blackhole route, it tells TCP of no error."""
    if subprocess.run(["ip", "-o", "address"], check=True, capture_output=True).stdout:
        raise SystemExit("this is not a new network namespace")
    ip("link set lo up")
    ip("tuntap add dev sink mode tun")
    ip("link set sink mtu 65535 up")
    Path("/proc/sys/net/ipv4/conf/sink/route_localnet").write_text("1")
    ip(f"route add default dev sink src 127.0.0.1 table {_TABLE}")
    ip("rule add preference 100 table local")
    ip("rule delete preference 0")


@contextmanager
def dropped(ports: Iterable[int]) -> Iterator[None]:
    """Lose all packets to these ports during a block."""
    rules = [f"preference 10 ipproto {socket.IPPROTO_TCP} dport {port} table {_TABLE}" for port in ports]
    for rule in rules:
        ip(f"rule add {rule}")
    try:
        yield
    finally:
        for rule in rules:
            ip(f"rule delete {rule}")
