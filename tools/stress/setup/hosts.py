"""Hosts made of Linux namespaces, each with its own network, host name and /srv.

The caller must itself run under `ISOLATED`. The machine's network is then never touched, and the kernel removes all
hosts and their processes when the caller ends.
"""

import subprocess
import time
from collections.abc import Callable
from pathlib import Path

ISOLATED = ("unshare", "--map-root-user", "--net", "--pid", "--mount-proc", "--kill-child")
SUBNET = "192.0.2"
WAIT_S = 240.0


def wait_until(condition: Callable[[], object], what: str) -> None:
    """Poll a condition; exit if it does not come true."""
    deadline = time.monotonic() + WAIT_S
    while not condition():
        if time.monotonic() > deadline:
            raise SystemExit(f"FAILED: timed out waiting until {what}")
        time.sleep(0.2)


def make_switch() -> None:
    """Create the bridge that connects the hosts with each other and with this process."""
    _ip("link set lo up", "link add switch address 02:00:00:00:00:fe type bridge", "link set switch up")
    _ip(f"address add {SUBNET}.254/24 dev switch")


def _ip(*commands: str) -> None:
    subprocess.run(["ip", "-batch", "-"], input="\n".join(commands), text=True, check=True)


class Host:
    """A machine with a shell. Until `separate`, it shares the network of this process."""

    def __init__(self, name: str, home: Path, programs: Path) -> None:
        """programs: the directory with the `dynafs` command."""
        self.name, self.home, self.address = name, home, "127.0.0.1"
        self.environment = {"PATH": f"{programs}:/usr/sbin:/usr/bin:/sbin:/bin", "HOME": str(home), "COLUMNS": "120"}
        #: background commands, the latest last
        self.servers: list[subprocess.Popen[bytes]] = []
        self._enter: list[str] = []
        home.mkdir(parents=True)

    def separate(self, number: int) -> None:
        """Move into new namespaces, with the home directory mounted at /srv."""
        setup = 'hostname "$0" && mount --bind "$1" /srv && echo up && exec sleep infinity'
        command = ["unshare", "--net", "--uts", "--mount", "sh", "-c", setup, self.name, str(self.home)]
        self._holder = holder = subprocess.Popen(command, stdout=subprocess.PIPE)
        if holder.stdout is None or not holder.stdout.readline():
            raise SystemExit(f"FAILED: cannot create the namespaces of {self.name}")
        self._enter = ["nsenter", f"--target={holder.pid}", "--net", "--uts", "--mount", f"--wd={self.home}"]
        self.address = f"{SUBNET}.{number}"
        _ip(f"link add v{number} type veth peer name eth0 netns {holder.pid}", f"link set v{number} master switch up")
        self.run(f"ip link set lo up && ip address add {self.address}/24 dev eth0 && ip link set eth0 up")

    def attempt(self, line: str, limit_s: float = WAIT_S) -> subprocess.CompletedProcess[str]:
        """Run a shell command to its end."""
        return subprocess.run(
            [*self._enter, "sh", "-c", line],
            cwd=self.home,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
            timeout=limit_s,
        )

    def run(self, line: str) -> str:
        """Return the output of a shell command; exit if it fails."""
        done = self.attempt(line)
        if done.returncode:
            raise SystemExit(f"FAILED on {self.name}: {line}\n{done.stdout}{done.stderr}")
        return done.stdout

    def serve(self, line: str) -> None:
        """Start `dynafs serve` or `dynafs dev` in the background, and wait until it listens."""
        log = self.home / f"server{len(self.servers)}.log"
        with log.open("wb") as output:
            server = subprocess.Popen(
                [*self._enter, "sh", "-c", f"exec {line}"],
                cwd=self.home,
                env=self.environment,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
            )
        self.servers.append(server)
        marker = "AWS_ENDPOINT_URL" if line.startswith("dynafs dev") else "node.started"
        wait_until(lambda: marker in log.read_text() or server.poll() is not None, f"{self.name} has started")
        if server.poll() is not None:
            raise SystemExit(f"FAILED on {self.name}: {line}\n{log.read_text()}")

    def stop(self) -> None:
        """Stop all background commands."""
        for server in self.servers:
            server.terminate()
        for server in self.servers:
            server.wait(WAIT_S)
