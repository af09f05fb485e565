"""A host with systemd and three disks, on which dynafs is installed as the guide says.

There is no udev, so the mount of an absent disk fails at once. Memory limits have no effect.
"""

import shlex
import signal
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from tools.stress.deploy import builds, cgroups
from tools.stress.deploy.guide import Guide
from tools.stress.deploy.host import Host, in_cache, in_shared
from tools.stress.deploy.load import Load
from tools.stress.deploy.processes import CommandFailed, run, wait_until
from tools.stress.deploy.sources import Sources

DISKS = (1, 2, 3)
STATE = "/var/lib/dynafs"
POWER_OFF = signal.SIGRTMIN + 4


class Server:
    """data: the directory whose credentials the commands and the client use."""

    def __init__(self, folder: Path, sources: Sources) -> None:
        self.sources = sources
        self.host = Host(folder / "host1", sources.shared, cgroups.V2, {})
        self.guide = Guide(sources.tested, "systemd.md")
        self.data = STATE
        self.load = Load(self._client)
        self._disks = {number: folder / str(number) for number in DISKS}
        for file in self._disks.values():
            run("mkfs.ext4", "-q", file, "8G")

    def _client(self, argument: str) -> tuple[str, ...]:
        return self.host.command(f"{self.run('dynafs credentials')}\nexec python3 -I /tools/client.py {argument}")

    def run(self, script: str) -> str:
        """Return the output of a script. Raises CommandFailed."""
        return self.host.run(f"export DYNAFS_DATA={self.data}\n{script}")

    def run_in_clone(self, source: Path, script: str) -> None:
        """Run a script in a source tree, with wheels in place of a package index."""
        wheels = in_cache(builds.wheels(source))
        self.run(f"cd {in_shared(source)}\nexport PIP_NO_INDEX=1 PIP_FIND_LINKS={wheels}\n{script}")

    def boot(self, absent_disk: int = 0) -> None:
        """Boot, and wait until every unit has started or failed."""
        self.host.boot("systemd/boot.sh", tuple(file for number, file in self._disks.items() if number != absent_disk))
        state = "systemctl is-system-running --wait || true"
        wait_until("the host has booted", lambda: self.run(state) in ("running", "degraded"))
        self.host.check_isolation()

    def reboot(self, absent_disk: int = 0) -> None:
        """Shut down in order, and boot."""
        self.host.shut_down(POWER_OFF)
        self.boot(absent_disk)

    def install(self, source: Path) -> None:
        """Boot with dynafs installed. That takes long, so later servers get a copy of the first one's files."""
        snapshot = self.sources.shared.parent / f"installed-{source.name}"
        if snapshot.exists():
            run("cp", "--archive", snapshot, self.host.folder)
        else:
            self.boot()
            self.run_in_clone(source, Guide(source, "systemd.md").block("useradd"))
            self.host.shut_down(POWER_OFF)
            run("cp", "--archive", self.host.folder, snapshot)
        self.boot()

    def mount(self, disk: int, path: str) -> None:
        """Mount a disk, now and at each boot."""
        self.run(f"echo '/disks/{disk} {path} ext4 nofail' >> /etc/fstab")
        self.run(f"systemctl daemon-reload; mount --mkdir {path}")

    def set_variables(self, lines: str, file: str = "dynafs.env") -> None:
        """Append lines to an environment file of the units."""
        self.run(f"echo {shlex.quote(lines)} >> /etc/dynafs/{file}")

    def wait_until_whole(self) -> None:
        """Wait until all nodes are up, and have all their replicas."""
        wait_until("all nodes are up", lambda: self.run("dynafs ring check; dynafs census"), 180)


@contextmanager
def new_server(sources: Sources, installed: Path) -> Iterator[Server]:
    """Yield a server with this source tree installed. Afterwards, read back all that its client has stored."""
    with tempfile.TemporaryDirectory(dir=sources.shared.parent) as folder:
        server = Server(Path(folder), sources)
        try:
            server.install(installed)
            yield server
            server.load.read_back()
        except Exception:
            with suppress(CommandFailed, ProcessLookupError):
                print(server.run("journalctl --boot --unit 'dynafs*' --lines 20 --output cat"))
            raise
        finally:
            server.host.power_off()
