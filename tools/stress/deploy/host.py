"""A Debian host in its own PID, mount, network, IPC, UTS and cgroup namespaces. This file and host.sh are all that
keeps systemd and Kubernetes from changing the real machine.

A host has no route out. It sees only its own processes, cgroups and disks, and none of the user's variables. It cannot
set the clock or load a module, and /sys and /proc/sys are read-only, except for the network settings of a host that
runs containers. Of the machine's files, it can read /cache (builds.py) and /tools (this folder), and write to /shared.
"""

import os
import signal
import subprocess
import time
from collections.abc import Mapping
from contextlib import ExitStack, suppress
from pathlib import Path

from tools.stress.clients.installation import SYSTEM_PATH
from tools.stress.deploy import builds, cgroups
from tools.stress.deploy.interrupts import uninterrupted
from tools.stress.deploy.processes import WAIT_S, CommandFailed, run

TOOLS = Path(__file__).resolve().parent
NAMESPACES = ("--pid", "--mount", "--net", "--ipc", "--uts", "--cgroup")
DROPPED_CAPABILITIES = (
    "sys_time", "sys_module", "sys_rawio", "sys_boot", "syslog", "audit_control", "audit_read", "wake_alarm",
    "mac_admin",
)  # fmt: skip
PATH = "/usr/local/bin:/usr/sbin:/usr/bin"
#: The groups that a process is in become the roots of its new cgroup namespace, so it must be in all the new ones.
JOIN_GROUPS = f"""
while read -r group; do echo $$ > "$group/cgroup.procs"; done <<< "$CGROUPS"
[ "$(grep -c /{cgroups.PREFIX} /proc/self/cgroup)" = "$(wc -l <<< "$CGROUPS")" ]
exec "$@"
"""
#: Longer than the waits of Helm and kubectl in the checks.
COMMAND_S = 900


def in_cache(build: Path) -> str:
    """Return where hosts see a build."""
    return f"/cache/{build.relative_to(builds.CACHE)}"


def in_shared(source: Path) -> str:
    """Return where hosts see a source tree."""
    return f"/shared/{source.name}"


class Host:
    """A host whose files are in `folder`, and outlast a reboot."""

    def __init__(self, folder: Path, shared: Path, hierarchies: tuple[str, ...], variables: Mapping[str, str]) -> None:
        """hierarchies: cgroups.V1 for a host that runs containers. variables: for all of its commands."""
        self.name = folder.name
        self.folder = folder
        self._shared = shared
        self._hierarchies = hierarchies
        self._variables = {"HOME": "/root", "LANG": "C.UTF-8", "PATH": PATH, "AWS_EC2_METADATA_DISABLED": "true"}
        self._variables.update(variables)
        self._resources = ExitStack()
        self._unshare: subprocess.Popen[bytes] | None = None

    @property
    def pid(self) -> int:
        """The machine's number for the host's PID 1. Raises ProcessLookupError."""
        if self._unshare and self._unshare.poll() is None:
            with suppress(CommandFailed):
                return int(run("pgrep", "--parent", str(self._unshare.pid)))
        raise ProcessLookupError(f"{self.name} is off")

    def boot(self, script: str, disks: tuple[Path, ...] = ()) -> None:
        """Run a script below /tools as PID 1. Each file in `disks` becomes the block device /disks/NAME."""
        assert self._unshare is None, f"{self.name} is on"
        for part in ("root", "upper", "work"):
            (self.folder / part).mkdir(parents=True, exist_ok=True)
        base = builds.root_file_system()
        log = self.folder / "boot.out"
        # If this process is killed, so is unshare, and with it the whole host.
        unshare = ("setpriv", "--pdeathsig=KILL", "unshare", *NAMESPACES, "--kill-child")
        init = ("bash", str(TOOLS / "host.sh"), *self._limited("bash", f"/tools/{script}"))
        with uninterrupted(), log.open("wb") as output:
            groups = [self._resources.enter_context(cgroups.new_group(one)) for one in self._hierarchies]
            variables = {
                "PATH": SYSTEM_PATH,
                "NAME": self.name,
                "BASE": str(base),
                "CACHE": str(builds.CACHE),
                "TOOLS": str(TOOLS),
                "SHARED": str(self._shared),
                "CGROUPS": "\n".join(map(str, groups)),
                "CONTROLLERS": " ".join(self._hierarchies),
                "DISKS": " ".join(f"{file.name}={self._attach(file)}" for file in disks),
            }
            self._unshare = subprocess.Popen(
                ("bash", "-ec", JOIN_GROUPS, "join", *unshare, *init),
                cwd=self.folder,
                env=variables,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )
        # Until then, a command in its namespaces would see the machine's own files.
        deadline = time.monotonic() + WAIT_S
        while "host is isolated" not in log.read_text():
            if self._unshare.poll() is not None or time.monotonic() > deadline:
                self.power_off()
                raise CommandFailed(f"{self.name} did not boot:\n{log.read_text()}")
            time.sleep(0.1)

    def _attach(self, file: Path) -> str:
        device = run("losetup", "--find", "--show", file)
        self._resources.callback(run, "losetup", "--detach", device)
        return device

    def _limited(self, *command: str) -> tuple[str, ...]:
        dropped = ",".join(f"-{name}" for name in DROPPED_CAPABILITIES)
        variables = (f"{name}={value}" for name, value in self._variables.items())
        return ("setpriv", f"--bounding-set={dropped}", "env", "--ignore-environment", *variables, *command)

    def command(self, script: str) -> tuple[str, ...]:
        """Return the command that runs a Bash script on the host, as root."""
        # timeout forks in place of nsenter, which would stop with its child during a shutdown, and never reap it.
        shell = self._limited("timeout", "2h", "bash", "-eo", "pipefail", "-c", script)
        return ("nsenter", f"--target={self.pid}", *NAMESPACES, "--no-fork", *shell)

    def run(self, script: str) -> str:
        """Return the output of a Bash script, which ends at its first error. Raises CommandFailed."""
        try:
            return run(*self.command(script), timeout_s=COMMAND_S)
        except CommandFailed as error:
            raise CommandFailed(f"on {self.name}: {script}", error.output) from None

    def check_isolation(self) -> None:
        """Raise CommandFailed if the host has got a route out, or write access to the kernel's settings."""
        self.run('test -z "$(ip route show default; ip -6 route show default)"')
        self.run("for file in /sys/kernel /proc/sys/vm/swappiness /cache /tools; do test ! -w $file; done")

    def shut_down(self, number: int) -> None:
        """Send PID 1 the signal with this number, and wait until it has ended."""
        assert self._unshare is not None
        os.kill(self.pid, number)
        self._unshare.wait(2 * WAIT_S)
        self.power_off()

    def power_off(self) -> None:
        """Kill every process of the host, if it is on, and release its cgroups and disks."""
        with uninterrupted(), self._resources:
            if self._unshare is not None:
                try:
                    os.kill(self.pid, signal.SIGKILL)
                except ProcessLookupError:
                    self._unshare.kill()
                self._unshare.wait()
                self._unshare = None
