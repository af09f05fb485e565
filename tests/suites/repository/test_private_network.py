"""The container test cannot change the host's network, however it ends."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.everyday

FORWARDING = Path("/proc/sys/net/ipv4/ip_forward")


@pytest.mark.skipif(os.geteuid() != 0 or not shutil.which("slirp4netns"), reason="needs root and slirp4netns")
def test_killed_run_leaves_no_change_and_no_process(pytestconfig):
    before = FORWARDING.read_text(), Path("/etc/resolv.conf").read_text()
    # It changes nothing unless its network is another one.
    script = f"""[ "$(readlink /proc/self/ns/net)" != "{Path("/proc/self/ns/net").readlink()}" ] &&
        echo {1 - int(before[0])} > {FORWARDING} && echo changed && setsid sleep 600"""
    call = "import sys, tools.stress.private_network as p; p.run_in_private_network(sys.argv[1:])"
    command = [sys.executable, "-c", call, "sh", "-c", script]
    with subprocess.Popen(command, cwd=pytestconfig.rootpath, stdout=subprocess.PIPE) as caller:
        assert caller.stdout.readline() == b"changed\n"
        caller.kill()
        # The pipe ends when the last process has.
        assert caller.communicate(timeout=60)[0] == b""
    assert (FORWARDING.read_text(), Path("/etc/resolv.conf").read_text()) == before
