"""Three new nodes with default settings: on loopback, on emulated hard disks, or at three sites."""

import asyncio
import tempfile
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, closing, contextmanager, nullcontext
from pathlib import Path
from typing import NamedTuple

from tools.bench.links.client import Client
from tools.bench.peers.stores import DynafsStore
from tools.bench.s3_requests import Signer
from tools.stress.disks.disk import mounted_disks
from tools.stress.links.cluster import FOUNDERS, S3_URL, Cluster, data_folder
from tools.stress.links.network import Network
from tools.stress.links.profiles import PROFILES

#: Of a node with default settings, within the network of its host.
NATIVE_URL = "http://127.0.0.1:8080"


class Nodes(NamedTuple):
    """client, url: for the S3 and the native API of the first node. folders: {node: its data directory}."""

    client: Client
    url: str
    folders: dict[str, Path]
    pids: list[int]


@contextmanager
def _on_this_host(work: Path, source: Path, *, has_hard_disks: bool) -> Iterator[Nodes]:
    store = DynafsStore("dynafs", Path(tempfile.mkdtemp(dir=work)), source)
    folders = {name: store.cluster.data(name) for name in store.cluster.names}
    mounting = mounted_disks(work, list(folders.values())) if has_hard_disks else nullcontext(())
    with mounting as disks, asyncio.Runner() as runner:
        try:
            runner.run(store.start())
            for disk in disks:
                disk.sync()
                disk.set_delays(are_on=True)
            client = Client(store.urls[0], store.signer._replace(is_presigned=False))
            yield Nodes(client, store.native_urls[0], folders, store.pids())
        finally:
            for disk in disks:
                disk.set_delays(are_on=False)
            runner.run(store.stop())


@contextmanager
def _at_sites(work: Path, source: Path) -> Iterator[Nodes]:
    with closing(Network(work, Path(tempfile.mkdtemp(dir=work)), PROFILES["sites"], FOUNDERS)) as network:
        cluster = Cluster(network, source)
        cluster.start()
        folders = {host.name: data_folder(host) for host in network.hosts}
        pids = [host.servers[-1].pid for host in network.hosts]
        yield Nodes(Client(S3_URL, Signer(cluster.key_id, cluster.secret)), NATIVE_URL, folders, pids)


#: {place: starts the nodes of a checkout below a working folder}
PLACES: dict[str, Callable[[Path, Path], AbstractContextManager[Nodes]]] = {
    "loopback": lambda work, source: _on_this_host(work, source, has_hard_disks=False),
    "disks": lambda work, source: _on_this_host(work, source, has_hard_disks=True),
    "sites": _at_sites,
}
