"""The neighbours. Each is a command that runs until it is stopped, and prints a line for each unit of its work."""

import os
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import NamedTuple

from tools.bench.deployed.programs import run
from tools.bench.deployed.store import Store
from tools.bench.machine import MIB
from tools.bench.s3_requests import BUCKET, Signer

#: Returns the words of a command, given the store and the key of the measured client.
Command = Callable[[Store, Signer], list[str]]
OBJECT_BYTES = {"photo": 900_000, "large": 16 * MIB}
#: Appended to the bucket's name, it names a second bucket.
VERSIONED = "-versioned"
#: The objects in that bucket, which are named by their numbers.
BATCH = 1000


class Neighbour(NamedTuple):
    """burst: the units of work that it may report at once. needs: what `provide` must store for it."""

    summary: str
    command: Command | None = None
    burst: int = 0
    needs: str = ""
    unit: str = "req"
    is_refused: bool = False
    #: The client repeats its small requests and its download until the neighbour has done this much. A single sample
    #: would always meet the same phase of a program that opens hundreds of connections at each start.
    measured_units: int = 0


def _wrk(store: Store, connections: int, method: str, urls: Sequence[str], *options: str) -> list[str]:
    script = str(Path(__file__).with_name("requests.lua"))
    words = ["wrk", "-t1", f"-c{connections}", "-d1h", "--timeout", "60s", "-s", script, *options]
    return [*words, store.url, "--", method, *(url.removeprefix(store.url) for url in urls)]


def _gets(summary: str, connections: int, target: str, *options: str, needs: str = "") -> Neighbour:
    def command(store: Store, _: Signer) -> list[str]:
        return _wrk(store, connections, "GET", [store.signed("GET", target)], *options)

    return Neighbour(summary, command, connections, needs)


def reader(store: Store) -> list[str]:
    """Return the command of the busy client whose rate is measured beside a light neighbour."""
    return _wrk(store, 32, "GET", [store.signed("GET", "/small")])


def _small_puts(store: Store, _: Signer) -> list[str]:
    return _wrk(store, 32, "PUT", [store.signed("PUT", f"/puts/{number}") for number in range(500)])


def _refused(store: Store, client: Signer) -> list[str]:
    return _wrk(store, 64, "GET", [store.signed("GET", "/small", client._replace(secret="a wrong secret"))])


def _unsigned(store: Store, _: Signer) -> list[str]:
    return _wrk(store, 64, "GET", [f"/{BUCKET}/small"])


def _writer(job: str, connections: int, bucket: str) -> Command:
    return lambda *_: [sys.executable, "-m", "tools.bench.shared.writers", job, str(connections), bucket]


def _repeated(line: str) -> Command:
    return lambda *_: ["sh", "-c", f"while {line}; do :; done"]


NEIGHBOURS = {
    "none": Neighbour("the client is alone"),
    "small_gets_4": _gets("GETs of 4 KiB", 4, "/small"),
    "small_gets_64": _gets("GETs of 4 KiB", 64, "/small"),
    "small_puts_32": Neighbour("PUTs of 4 KiB to 500 names", _small_puts, 32),
    "listings_8": _gets("listings of 1,000 objects", 8, "?list-type=2&prefix=tree/", needs="tree"),
    "version_listings_8": _gets("listings of 1,000 versions", 8, "?versions=&prefix=tree/", needs="tree"),
    "photo_gets_32": _gets("GETs of 900 kB", 32, "/photo", needs="photo"),
    "large_gets_16": _gets("GETs of 16 MiB", 16, "/large", needs="large"),
    "large_puts_8": Neighbour("PUTs of 16 MiB", _writer("upload", 8, BUCKET), 64, unit="MiB"),
    "bulk_deletes_1": Neighbour(
        "DeleteObjects that add 1,000 delete markers, and remove them",
        _writer("delete", 1, BUCKET + VERSIONED),
        burst=BATCH,
        needs="versioned",
        unit="obj",
    ),
    "new_connections_32": _gets("a TLS connection for each GET of 4 KiB", 32, "/small", "-H", "Connection: close"),
    "refused_64": Neighbour("GETs with the client's key id and a wrong signature", _refused, 64, is_refused=True),
    "unsigned_64": Neighbour("GETs without a key, which are refused too", _unsigned, 64, is_refused=True),
    "rclone_resync": Neighbour(
        "rclone syncs 1,000 unchanged files", _repeated("rclone -q sync --combined - tree s:$AT"), 500, "tree", "obj"
    ),
    "s5cmd_down_tree": Neighbour(
        "s5cmd downloads 1,000 small files",
        _repeated('s5cmd cp "s3://$AT/*" out/'),
        burst=500,
        needs="tree",
        unit="obj",
        measured_units=2000,
    ),
}


def provide(store: Store, needs: set[str], files: Path) -> None:
    """Store what the neighbours need. files: the folder that has the tree."""
    environment = store.client_environment("tree")
    for name in needs & OBJECT_BYTES.keys():
        store.request("PUT", store.signed("PUT", f"/{name}"), os.urandom(OBJECT_BYTES[name]))
    if "tree" in needs:
        run(["sh", "-c", "rclone copy --transfers 16 --s3-no-head tree s:$AT"], environment, files)
    if "versioned" in needs:
        run(["mc", "mb", "--with-versioning", f"s/{BUCKET}{VERSIONED}"], environment, files)
        # MinIO adds no delete marker to a name without an object.
        line = f"mkdir empty && cd empty && touch $(seq 0 {BATCH - 1}) && s5cmd --numworkers 32 cp ./ s3://$0/"
        run(["sh", "-c", line, BUCKET + VERSIONED], environment, store.folder)
