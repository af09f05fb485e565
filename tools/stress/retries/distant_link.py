"""A link with a delay between loopback and itself, in the network that `packet_loss` has prepared."""

import asyncio
import fcntl
import os
import struct
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from tools.stress.retries.packet_loss import ip

#: A client that connects to this address reaches 127.0.0.1 over the link.
DISTANT = "127.0.0.2"
ONE_WAY_S = 0.05
#: TCP backs off in an outage. This makes certain what that makes likely: new connections get through before old ones.
BACKOFF_S = 3
_SYN = 0x02
_TABLE = 8
_TUNSETIFF = 0x400454CA
_TUN_WITHOUT_PREFIX = 0x1001


class DistantLink:
    """Returns each packet to the kernel after a delay, with its addresses swapped. That keeps its checksums valid."""

    def __init__(self) -> None:
        self._is_cut = False
        #: the port pairs of established connections that have lost packets
        self._backing_off: set[bytes] = set()
        self._device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
        fcntl.ioctl(self._device, _TUNSETIFF, struct.pack("16sH22x", b"distant", _TUN_WITHOUT_PREFIX))
        ip("link set distant up")
        for setting in ("route_localnet", "accept_local"):
            Path("/proc/sys/net/ipv4/conf/distant", setting).write_text("1")
        ip(f"route add default dev distant src 127.0.0.1 table {_TABLE}")
        ip(f"rule add preference 20 to {DISTANT} table {_TABLE}")
        asyncio.get_running_loop().add_reader(self._device, self._pass_on)

    def _pass_on(self) -> None:
        with suppress(BlockingIOError):
            while packet := os.read(self._device, 1 << 16):
                is_ipv4 = packet[0] >> 4 == 4
                if is_ipv4 and not self._loses(packet[20:]):
                    swapped = packet[:12] + packet[16:20] + packet[12:16] + packet[20:]
                    asyncio.get_running_loop().call_later(ONE_WAY_S, os.write, self._device, swapped)

    def _loses(self, segment: bytes) -> bool:
        ports = segment[:4]
        if self._is_cut and not segment[13] & _SYN:
            self._backing_off.add(ports)
        return self._is_cut or ports in self._backing_off

    @contextmanager
    def cut(self) -> Iterator[None]:
        """Lose all packets during a block."""
        self._is_cut = True
        try:
            yield
        finally:
            self._is_cut = False
            asyncio.get_running_loop().call_later(BACKOFF_S, self._backing_off.clear)
