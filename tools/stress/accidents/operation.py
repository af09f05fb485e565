"""A running store, and what its clients and its operator do to it during upkeep."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from dynafs.config.defaults import PEER_PORT
from tools.stress.accidents import disks, objects, processes, rules
from tools.stress.accidents.aging import Aging
from tools.stress.accidents.fleet import HANG_S, Fleet
from tools.stress.accidents.layouts import DATA, ETC, SITE, SSD, Host
from tools.stress.accidents.preparation import Store
from tools.stress.accidents.sandbox import Broken
from tools.stress.accidents.waiting import wait_until

#: Enough that each node of a small cluster has a chunk of one of them.
GARBAGE_COUNT = 3
STATUS_PAUSE_S = 1.0


class Operation:
    """kept: the versions that must be readable. deleted: the objects whose chunks must leave the disks."""

    def __init__(self, store: Store, logs: Path) -> None:
        self.layout = store.layout
        self.hosts = [_configured(host) for host in self.layout.hosts()]
        self.aging = Aging(days=1)
        self.fleet = Fleet(logs)
        self.kept = list(store.versions)
        self.deleted: list[str] = []
        self._to_delete: list[objects.Version] = []

    def start(self, hosts: Sequence[Host]) -> None:
        self.fleet.start(hosts)
        if refusal := self.fleet.refusal():
            raise Broken(f"a node refuses to start: {refusal}")

    def await_health(self) -> None:
        """Wait for what takes real time, such as a resync. An alarm that outlasts this may still end with age."""
        wait_until(lambda: not rules.alarm(self.fleet.nodes[-1:], self.layout.verdict), rules.RETURN_S, STATUS_PAUSE_S)

    def serve_clients(self, folder: str) -> None:
        """Try to write objects, and to delete or overwrite both new ones and some from the call before."""
        nodes = self.fleet.nodes
        self.kept += objects.write_batch(nodes, self.layout, folder)
        doomed = self._to_delete + self._write_garbage(f"{folder}/brief")
        self._to_delete = self._write_garbage(f"{folder}/lasting")
        for number, version in enumerate(doomed):
            node = nodes[number % len(nodes)]
            response = node.ask("PUT", version.url, b"inline") if number % 2 else node.ask("DELETE", version.url)
            if response.is_ok:
                self.deleted.append(version.path)

    def _write_garbage(self, prefix: str) -> list[objects.Version]:
        paths = [f"{objects.PLAIN}/{prefix}-{number}" for number in range(GARBAGE_COUNT)]
        versions = [objects.Version(path, path, objects.chunked_size_bytes(self.layout)) for path in paths]
        return [one for one in versions if self.fleet.nodes[-1].ask("PUT", one.url, one.contents()).is_ok]

    def disks_of(self, hosts: Sequence[Host], *roles: str) -> list[str]:
        places = [self.hosts.index(host) for host in hosts]
        numbered = [one for role in roles for one in enumerate(self.layout.disks(role))]
        return [disk for number, disk in numbered if number % self.layout.host_count in places]

    def add_host(self) -> Host:
        """Start a new node, which waits to be staged."""
        self.layout = replace(self.layout, host_count=self.layout.host_count + 1)
        host = self.layout.hosts()[-1]
        self.hosts.append(host)
        for disk in self.disks_of([host], DATA, SSD, ETC):
            disks.create(disk, self.hosts[0].etc if disk.startswith(ETC) else None)
            disks.attach(disk, SITE / disk)
        del host.settings["cluster.members"]
        host.settings["cluster.seeds"] = [f"127.0.0.{number}:{PEER_PORT}" for number in range(1, len(self.hosts))]
        host.settings["node.listen"] = f"127.0.0.{len(self.hosts)}:{PEER_PORT}"
        self.start([_configured(host)])
        return host

    def command(self, words: str) -> None:
        """Run `dynafs` against the node that has been up the longest."""
        node = self.fleet.nodes[0]
        self.run(words.split(), {"DYNAFS_URL": f"http://{node.address}", "DYNAFS_TOKEN": node.token})

    def offline_command(self, host: Host, words: str) -> None:
        """Run `dynafs` on each data directory of a stopped host."""
        options = [f"--config={host.file}"] if host.has_file else [f"--data={path}" for path in host.data]
        for option in options:
            self.run([*words.split(), option], host.environment())

    def run(self, arguments: Sequence[str], variables: Mapping[str, str]) -> None:
        log = self.fleet.logs / "commands.log"
        process = processes.start(arguments, variables, log)
        wait_until(lambda: process.poll() is not None, HANG_S)
        if process.poll() != 0:
            process.kill()
            raise Broken(f"`dynafs {' '.join(arguments)}` fails or hangs: {log.read_text().splitlines()[-3:]}")


def _configured(host: Host) -> Host:
    # Unlike the weeks of a slip, the days of upkeep are too few for a tombstone to expire.
    del host.settings["healing.tombstone_grace_s"]
    host.write_file()
    return host
