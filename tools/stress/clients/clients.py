"""`tools/dev stress clients`: real S3 clients against a local cluster.

    tools/dev stress clients [NAME ...] [--only http|https|other|own|encrypted]

http, https     each client stores, lists, reads, copies and deletes the same files, and runs the commands of its page
                in dynafs/docs/clients, with the key that the page makes
other, own      each client goes on while a node is killed and restarted: one that it does not use, and its own
encrypted       the clients NAME-sse use SSE-C and SSE-S3, over HTTPS

Clients are modules in tools/stress/clients/programs, listed in PROGRAMS. Those from PyPI, npm and conda-forge are
installed for the test; those of the operating system are left out if they are missing, unless they are named.
"""

import argparse
import compileall
import itertools
import re
import signal
import sys
import tempfile
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from string import Template
from typing import NamedTuple

from tools.stress.clients.client import Client
from tools.stress.clients.dev_cluster import DevCluster
from tools.stress.clients.installation import Missing, install
from tools.stress.clients.matrix import make_files
from tools.stress.clients.programs import (
    command_lines,
    data_tools,
    docker_registry,
    encryption,
    file_systems,
    libraries,
    mc,
    pgbackrest,
    proxy,
    restic,
    terraform,
    terraform_aws,
    versions,
)
from tools.stress.clients.recipes import PAGES
from tools.stress.clients.shell import ClientFailed, Shell, blocks

#: Each has a tuple CLIENTS.
PROGRAMS = (
    command_lines,
    mc,
    restic,
    pgbackrest,
    libraries,
    data_tools,
    docker_registry,
    terraform,
    terraform_aws,
    file_systems,
    proxy,
    versions,
    encryption,
)
CLIENTS: Mapping[str, Client] = {client.name: client for module in PROGRAMS for client in module.CLIENTS}
#: The node that clients use.
OWN_NODE = 1
#: The node of the command `dynafs`, which makes buckets and keys. It never restarts.
OPERATED_NODE = 2
#: {part: the node that restarts meanwhile, 0 for none}
PARTS: Mapping[str, int] = {"http": 0, "https": 0, "other": 3, "own": OWN_NODE, encryption.PART: 0}
RESTARTS = 2
#: The example in dynafs/docs/clients/README.md for nodes that restart.
RETRIES = 0
#: Clients talk to the cluster alone: no instance metadata, no update checks by Terraform and mc.
OFFLINE: Mapping[str, str] = {"AWS_EC2_METADATA_DISABLED": "true", "CHECKPOINT_DISABLE": "1", "MC_UPDATE": "off"}


def environment_of(cluster: DevCluster, home: Path, path: str) -> dict[str, str]:
    """Return the environment of a client: what the cluster printed, and little else. path: of its commands."""
    (home / "bin").mkdir()
    (home / "bin/dynafs").symlink_to(Path(sys.executable).parent / "dynafs")
    found = {**cluster.exports, "DYNAFS_URL": cluster.urls[OPERATED_NODE]}
    if "AWS_CA_BUNDLE" in found:
        found |= dict.fromkeys(trust_variables(), found["AWS_CA_BUNDLE"])
    return {"PATH": f"{home}/bin:{path}", "HOME": str(home), "LANG": "C.UTF-8", **OFFLINE, **found}


def trust_variables() -> set[str]:
    """Return the variables by which, says the documentation, clients trust a CA."""
    section = (PAGES.parent / "operating/tls.md").read_text().split("## Trust the CA")[1].split("\n## ")[0]
    return set(re.findall(r"`([A-Z]+_[A-Z_]+)`", section))


def exports_in_documentation(number: int, known: Mapping[str, str]) -> dict[str, str]:
    """Return the variables that an example for all clients sets. known: those that it may use."""
    words = blocks("README", "sh")[number].replace("export ", "").split()
    return {name: Template(value).substitute(known) for name, _, value in (word.partition("=") for word in words)}


class Place(NamedTuple):
    """Where a client works. folder: gets a new home for each of its shells. path: of its commands."""

    client: Client
    cluster: DevCluster
    folder: Path
    path: str

    def shell(self, number: int) -> Shell:
        """Return a shell with a home of its own."""
        home = self.folder / f"{self.client.name}-{number}"
        make_files(home)
        (home / "node_modules").symlink_to(self.folder.parent / self.client.name / "node_modules")
        return Shell(self.client.name, home, environment_of(self.cluster, home, self.path))


def test(place: Place, restarted: int) -> str:
    """Test one client; return the result for people. restarted: a node, 0 for none."""
    client, shell = place.client, place.shell(0)
    try:
        if not restarted:
            client.test(shell)
            return "passed"
        if restarted == OWN_NODE and not client.is_patient:
            return "left out: the client gives up too soon"
        if client.endure is None:
            count = repeat(place, restarted)
        else:
            count = endure(client.endure, shell, place.cluster, restarted)
    finally:
        shell.remove_buckets()
    return f"passed, n{restarted} restarted {count} times"


def endure(work: Callable[[Shell], None], shell: Shell, cluster: DevCluster, restarted: int) -> int:
    """Repeat a client's work while a node restarts; return how often the node did."""
    retries = exports_in_documentation(RETRIES, shell.environment)
    with cluster.restarting(restarted) as restarts:
        # Buckets of their own: one can only be deleted while all nodes are up.
        for number in itertools.count():
            if restarts.count >= RESTARTS:
                break
            work(shell.renamed(f"{shell.name}-{number}", retries))
    return restarts.count


def repeat(place: Place, restarted: int) -> int:
    """Repeat the whole test of a client, each time from the end of a node on; return how often the node restarted. Its
    buckets have the names of the documentation, so they are deleted in between, when all nodes are up."""
    count = 0
    for number in range(1, RESTARTS + 1):
        shell = place.shell(number)
        retries = exports_in_documentation(RETRIES, shell.environment)
        with place.cluster.restarting(restarted) as restarts:
            place.client.test(shell.renamed(shell.name, retries))
        shell.remove_buckets()
        count += restarts.count
        if count >= RESTARTS:
            break
    return count


def run(part: str, paths: Mapping[str, str], folder: Path) -> int:
    """Test clients against a new cluster; return how many failed. paths: {client: search path of its commands}."""
    is_encrypting, failed = part == encryption.PART, 0
    cluster = DevCluster(folder / "cluster", has_tls=part == "https" or is_encrypting, is_encrypting=is_encrypting)
    try:
        for name, path in paths.items():
            began_s = time.monotonic()
            try:
                result = test(Place(CLIENTS[name], cluster, folder, path), PARTS[part])
            except ClientFailed as error:
                failed, result = failed + 1, f"FAILED {error}"
            print(f"{name:16}{part:9} {time.monotonic() - began_s:5.1f} s  {result}", flush=True)
    finally:
        cluster.stop()
    return failed


def main() -> int:
    """Run the tests of the named clients, or of all."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="NAME", help=", ".join(CLIENTS))
    parser.add_argument("--only", choices=PARTS, action="append", help="parts of the test; all of them by default")
    chosen = parser.parse_args()
    if unknown := [name for name in chosen.names if name not in CLIENTS]:
        parser.error(f"no client {unknown[0]!r}; there are {', '.join(CLIENTS)}")
    # An exception ends the cluster, too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(128 + signal.SIGTERM))
    # Where Python may not write bytecode, every restart of a node would compile the package again.
    compileall.compile_dir(Path(__file__).parents[3] / "dynafs", quiet=1)
    paths, failed = dict[str, str](), 0
    with tempfile.TemporaryDirectory() as work:
        for name in chosen.names or CLIENTS:
            try:
                paths[name] = install(CLIENTS[name], Path(work) / name)
            except Missing as error:
                failed += bool(chosen.names)
                print(f"{name:16}left out: {error}", flush=True)
        for part in chosen.only or PARTS:
            if taking_part := {name: path for name, path in paths.items() if part in CLIENTS[name].parts}:
                failed += run(part, taking_part, Path(work) / f"part-{part}")
            elif chosen.only:
                print(f"none of these clients has the part {part}", flush=True)
    return min(1, failed)


if __name__ == "__main__":
    sys.exit(main())
