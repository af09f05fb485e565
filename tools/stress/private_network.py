"""Runs a command in namespaces of its own, with a way out to registries.

Firewall rules, forwarding, bridges and mounts belong to the namespaces. However the command or its caller ends, the
kernel removes them and all processes, so there is nothing to restore. Outgoing connections are relayed by slirp4netns,
which needs no rule on the host.
"""

import os
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

#: The relay's address for DNS. The host's own resolver may listen on a loopback address, which is out of reach.
RESOLVER = "10.0.2.3"
#: An empty directory for the command. It hides the host's containerd, which a Docker daemon would otherwise use.
RUN = Path("/run/containerd")
_UNSHARE = ("setpriv", "--pdeathsig", "KILL", "unshare", "--net", "--pid", "--mount-proc", "--kill-child")
_SETUP = f"""
echo >&"$1" && read -r -N 1 -u "$2" && shift 2 &&
mkdir -p {RUN} && mount -t tmpfs tmpfs {RUN} &&
echo nameserver {RESOLVER} > {RUN}/resolv.conf && mount --bind {RUN}/resolv.conf /etc/resolv.conf &&
exec "$@"
"""


def run_in_private_network(command: Sequence[str]) -> int:
    """Return the exit code of the command. Needs root."""
    (entered_read, entered_write), (ready_read, ready_write), (exit_read, exit_write) = os.pipe(), os.pipe(), os.pipe()
    setup = ["bash", "-c", _SETUP, "bash", str(entered_write), str(ready_read), *command]
    with _started([*_UNSHARE, *setup], entered_write, ready_read) as inner:
        os.read(entered_read, 1)
        relay = ["slirp4netns", "--configure", "--mtu=65520", f"--ready-fd={ready_write}", f"--exit-fd={exit_read}"]
        with _started([*relay, str(inner.pid), "tap0"], ready_write, exit_read, output=subprocess.PIPE) as way_out:
            try:
                return inner.wait()
            finally:
                os.close(exit_write)
                messages, _ = way_out.communicate()
                if way_out.returncode > 0:
                    sys.stderr.buffer.write(messages)


def _started(command: Sequence[str], *descriptors: int, output: int | None = None) -> subprocess.Popen[bytes]:
    """Start a command and hand these pipe ends over to it, so that they close when it ends."""
    process = subprocess.Popen(command, pass_fds=descriptors, stdout=output, stderr=output)
    for descriptor in descriptors:
        os.close(descriptor)
    return process
