"""The namespaces in which a command can have emulated disks."""

import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

from tools.stress.disks.disk import EMULATOR, LOOP_CONTROL

#: {command: its Debian package}
NEEDED = {
    "cc": "gcc",
    "ip": "iproute2",
    "mkfs.ext4": "e2fsprogs",
    "mount": "mount",
    "blockdev": "util-linux",
    "setpriv": "util-linux",
    "unshare": "util-linux",
}
#: No user namespace, in which ext4 cannot be mounted.
ISOLATED = ("setpriv", "--pdeathsig", "KILL", "unshare", "--net", "--pid", "--mount-proc", "--kill-child")
SIGNALS = (signal.SIGINT, signal.SIGTERM)


def obstacle() -> str:
    """Return why this process cannot emulate disks; empty if it can."""
    if os.geteuid() or not all(os.access(path, os.W_OK) for path in ("/dev/fuse", LOOP_CONTROL, "/sys/block")):
        return f"emulated disks need root, /dev/fuse, {LOOP_CONTROL} and a writable /sys"
    missing = sorted({package for command, package in NEEDED.items() if shutil.which(command) is None})
    return f"install {' '.join(missing)}" if missing else ""


def run_isolated(work: Path, *arguments: str) -> int:
    """Build the emulator in `work`, and run this command again with more arguments; return its exit code.

    It has its own mounts, processes and network, which the kernel removes however it ends. Ctrl-C and SIGTERM reach it
    as SIGINT, and it is waited for.
    """
    subprocess.run(["cc", "-O2", "-o", work / EMULATOR, Path(__file__).with_name(f"{EMULATOR}.c")], check=True)
    interrupt_once()
    command = [*ISOLATED, sys.executable, *sys.orig_argv[1:], *arguments]
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, start_new_session=True) as unshare:
        try:
            return unshare.wait()
        except KeyboardInterrupt:
            os.killpg(unshare.pid, signal.SIGINT)
            return unshare.wait()


def interrupt_once() -> None:
    """Let the first SIGINT or SIGTERM raise KeyboardInterrupt, and no further one disturb the cleanup."""

    def interrupt(*_: object) -> None:
        for number in SIGNALS:
            signal.signal(number, signal.SIG_IGN)
        raise KeyboardInterrupt

    for number in SIGNALS:
        signal.signal(number, interrupt)
