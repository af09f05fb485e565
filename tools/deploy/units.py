"""The systemd unit: analyzed offline, and its commands run as systemd would run them, under its system call
filters but without the rest of its sandbox."""

import json
import re
import shlex
import socket
import sys
from pathlib import Path

from tools.deploy.processes import CONFIGS, DYNAFS, WAIT_S, curl, run, start, wait_until

#: On the scale of `systemd-analyze security --threshold`, where 100 is no protection.
EXPOSURE_MAX = 20
API, S3 = "127.0.0.1:8080", "127.0.0.1:8480"
PUBLIC_HOST = "192.0.2.1"


class Service:
    """A started unit."""

    def __init__(self, unit: Path) -> None:
        self._text = unit.read_text()
        assignments = self._values("Environment")
        for name in self._values("EnvironmentFile"):
            if (file := Path(name.removeprefix("-"))).exists():
                assignments += file.read_text().splitlines()
        self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self._socket.bind("")  # the kernel chooses an abstract name
        self._socket.settimeout(WAIT_S)
        assignments.append(f"NOTIFY_SOCKET=@{self._socket.getsockname()[1:].decode()}")
        environment = dict(one.split("=", 1) for one in assignments)
        sandbox = ("setpriv", "--no-new-privs", "--bounding-set=-all", sys.executable, "-m", "tools.deploy.sandbox")
        command = (*sandbox, str(unit), *shlex.split(self._values("ExecStart")[0]))
        self.process = start(unit.stem, *command, env=environment)

    def _values(self, key: str) -> list[str]:
        return re.findall(rf"^{key}=(.*)", self._text, re.MULTILINE)

    def expect(self, state: str) -> None:
        """Wait for a notification."""
        while state not in self._socket.recv(4096).decode().splitlines():
            pass

    def reload(self) -> None:
        """Do what `systemctl reload` does."""
        run(*shlex.split(self._values("ExecReload")[0].replace("$MAINPID", str(self.process.pid))))

    def stop(self) -> None:
        """Do what `systemctl stop` does."""
        self.process.terminate()
        self.expect("STOPPING=1")
        assert self.process.wait(WAIT_S) == 0


def _install(root: Path) -> None:
    """Copy the units, with their paths moved below `root`."""
    for folder in ("opt/dynafs/bin", "etc/dynafs", "var/lib/dynafs", "srv/dynafs/1", "srv/dynafs/2"):
        (root / folder).mkdir(parents=True)
    program = root / "opt/dynafs/bin/dynafs"
    program.write_text(f'#!/bin/sh\nexec {shlex.join(DYNAFS)} "$@"\n')
    program.chmod(0o755)
    for unit in (CONFIGS / "systemd").glob("*.service"):
        (root / unit.name).write_text(re.sub(r"/(opt|etc|srv|var/lib)/dynafs", rf"{root}\g<0>", unit.read_text()))


def _listeners(address: str) -> int:
    return run("ss", "--listening", "--tcp", "--numeric").split().count(address)


def _check_one_node(root: Path) -> None:
    service = Service(root / "dynafs.service")
    service.expect("READY=1")
    curl(f"http://{API}/healthz")
    service.reload()
    wait_until(
        "one node serves after a reload", lambda: run(*DYNAFS, "--data", root / "var/lib/dynafs", "ring", "check")
    )
    service.stop()


def _check_disks(root: Path) -> None:
    """Follow the documented steps for two disks."""
    unit, disks, file = root / "dynafs.service", root / "srv/dynafs", root / "etc/dynafs/dynafs.env"
    page = (CONFIGS.parent / "dynafs/docs/operating/systemd.md").read_text().replace("/srv/dynafs", str(disks))
    file.write_text("".join(re.findall(r"^    (DYNAFS_(?:DATA|STORAGE_\w+)=\S+\n)", page, re.MULTILINE)))
    assert Service(unit).process.wait(WAIT_S) == 2
    assert not list(disks.glob("*/*"))
    print("unmounted disks are refused")
    for disk in disks.iterdir():
        run("mount", "-t", "tmpfs", "-o", "size=1g,mode=755", "tmpfs", disk)
    service, dynafs = Service(unit), (*DYNAFS, "--data", str(disks / "1"))
    service.expect("READY=1")
    service.expect("STATUS=2 of 2 nodes ready")
    run(*dynafs, "ring", "transfers", "--wait")
    assert [one["disks"] for one in json.loads(run(*dynafs, "ring", "status", "--json"))["machines"]] == [2]
    service.reload()
    wait_until("both nodes serve the shared ports", lambda: _listeners(API) == _listeners(S3) == 2)
    service.stop()

    run("mount", "-t", "tmpfs", "tmpfs", disks / "1")
    run("ip", "address", "add", f"{PUBLIC_HOST}/32", "dev", "lo")
    file.write_text(f"{file.read_text()}DYNAFS_ADVERTISE={PUBLIC_HOST}\n")
    Service(unit).expect("READY=1")
    assert not list((disks / "1").iterdir())
    print("the machine starts without a disk")
    run("umount", disks / "1")
    wait_until("both restart with a public address", lambda: run(*dynafs, "ring", "check"))
    wait_until("both serve the public ports", lambda: _listeners("0.0.0.0:8080") == _listeners("0.0.0.0:8480") == 2)
    for port in (8080, 8081, 8082, 8480):
        curl(f"https://{PUBLIC_HOST}:{port}/healthz", "--cacert", disks / "1/ca.pem")


def check(work: Path) -> None:
    """Analyze the unit and the template, and run the unit."""
    _install(work)
    for unit in (work / "dynafs.service", work / "dynafs@1.service"):
        run("systemd-analyze", "verify", unit, is_silent=True)
        print(run("systemd-analyze", "security", "--offline=yes", f"--threshold={EXPOSURE_MAX}", unit).splitlines()[-1])
    _check_one_node(work)
    _check_disks(work)
