"""The stores under test: three nodes on the hosts of a network, and a client beside the first."""

import time
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from tools.bench import garage_cluster, minio_cluster
from tools.bench.links.client import Client, RequestFailed
from tools.bench.programs import READY_TIMEOUT_S, Place
from tools.bench.s3_requests import BUCKET, Signer
from tools.checkout import ROOT
from tools.stress.links.cluster import FOUNDERS, S3_URL, Cluster, data_folder
from tools.stress.links.network import Network

#: The columns of this checkout. Only their failures fail the command.
OWN = ("dynafs", "dynafs-4+2")
PEERS = ("garage", "minio")


class Contender(NamedTuple):
    """A column of the tables. source: a checkout of dynafs; None for one of `PEERS`."""

    name: str
    source: Path | None = None
    is_coded: bool = False


def contenders_of(names: Sequence[str], peers: Sequence[str], revision: str | None, source: Path) -> list[Contender]:
    """Return the columns with these names, and those of dynafs again at a revision. source: its checkout."""
    own = [Contender(name, ROOT, is_coded=name != "dynafs") for name in OWN if name in names]
    earlier = [Contender(f"{one.name} at {revision}", source, one.is_coded) for one in own if revision]
    return [*own, *earlier, *(Contender(name) for name in peers if name in names)]


class Store(NamedTuple):
    """A running cluster. pid: of the first node. contents: each node's folder with the bytes of files."""

    network: Network
    client: Client
    pid: int
    contents: list[Path]


def start(contender: Contender, network: Network, folder: Path) -> Store:
    """Return a store that takes writes to its bucket. Its processes end with the caller's process group."""
    if contender.source:
        store = _start_dynafs(network, contender.source, is_coded=contender.is_coded)
    else:
        store = _start_peer(network, contender.name, folder / contender.name)
    deadline_s = time.monotonic() + READY_TIMEOUT_S
    for target in (f"/{BUCKET}", f"/{BUCKET}/first"):
        while refusal := _refusal(store.client, target):
            if time.monotonic() > deadline_s:
                raise refusal
            time.sleep(0.5)
    return store


def _start_dynafs(network: Network, source: Path, *, is_coded: bool) -> Store:
    cluster = Cluster(network, source)
    cluster.is_s3_public = len(network.hosts) > FOUNDERS
    cluster.start()
    if is_coded:
        cluster.change_ring("code 4+2")
    client = Client(S3_URL, Signer(cluster.key_id, cluster.secret))
    contents = [data_folder(host) / "segments" for host in network.hosts[:FOUNDERS]]
    return Store(network, client, network.hosts[0].servers[-1].pid, contents)


def _start_peer(network: Network, name: str, folder: Path) -> Store:
    places = [Place(host.address, host.enter) for host in network.hosts]
    cluster: minio_cluster.MinIO | garage_cluster.Garage
    if name == "minio":
        cluster, signer = minio_cluster.MinIO(folder, places), minio_cluster.SIGNER
    else:
        cluster, signer = garage_cluster.Garage(folder, is_synced=False, places=places), garage_cluster.SIGNER
    cluster.start()
    contents = [cluster.contents(node) for node in range(len(places))]
    return Store(network, Client(cluster.urls[0], signer), next(iter(cluster.processes().values())), contents)


def _refusal(client: Client, target: str) -> RequestFailed | None:
    try:
        client.ask("PUT", target)
    except RequestFailed as error:
        return None if "BucketAlreadyOwnedByYou" in str(error) else error
    return None
