"""Which of a machine's several addresses a node takes for its own."""

import shlex
import sys

from dynafs.config import interfaces
from tests.support.waiting import until


def evaluated(machine, expression):
    program = f"exec(open({interfaces.__file__!r}).read()); print({expression})"
    return machine.shell(shlex.join([sys.executable, "-c", program])).strip()


async def test_temporary_ipv6_address_is_not_advertised(add_machine):
    machine = add_machine("a")
    machine.shell(
        "cd /proc/sys/net/ipv6/conf/eth0; echo 0 > accept_dad; echo 2 > use_tempaddr; "
        "ip address add fd00::1/64 dev eth0 nodad mngtmpaddr; ip route add default via fd00::9"
    )
    await until(lambda: "src fd00::1 " not in machine.shell("ip route get fd00::2"))
    assert evaluated(machine, 'own_ip_towards("fd00::2"), *own_default_ips()') == "fd00::1 fd00::1"


async def test_secondary_ipv4_address_is_an_own_one(add_machine):
    machine = add_machine("a", "10.9.0.1", "10.9.0.2")
    machine.shell("echo 1 > /proc/sys/net/ipv4/ip_nonlocal_bind")
    candidates = '["10.9.0.1", "10.9.0.2", "10.9.0.3", "10.9.0.255", "127.0.0.1", "0.0.0.0", "fd00::1", ""]'
    assert evaluated(machine, f"*filter(is_own_ip, {candidates})") == "10.9.0.1 10.9.0.2"
