"""The course of a run: the stores take turns with each neighbour, and a failure costs only its own figures."""

import os
import sys
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from functools import partial
from http.client import HTTPException
from pathlib import Path
from statistics import mean
from typing import NamedTuple

from tools.bench.deployed.jobs import renew
from tools.bench.deployed.store import Store
from tools.bench.deployed.turns import settle
from tools.bench.machine import MIB, peak_resident_bytes, reset_peak_resident
from tools.bench.peers.results import CaseFailed
from tools.bench.shared.client import TRANSFER_BYTES, Client
from tools.bench.shared.crowd_results import CROWD_TITLES, LIGHT_TITLES, crowd_cells, light_cells
from tools.bench.shared.crowd_turns import beside_crowd, beside_light
from tools.bench.shared.crowds import CROWDS, LIGHT, Crowd, provide_clips, provide_film
from tools.bench.shared.encrypted_bucket import add_master_key, provide_encrypted_bucket
from tools.bench.shared.load import Load
from tools.bench.shared.neighbours import NEIGHBOURS, Neighbour, provide
from tools.bench.shared.results import Rates, Results, Transfer, Turn, heading, row
from tools.checkout import ROOT

WARM_UP_S = 0.5
#: A store may go on with a bulk delete after its client has gone.
SETTLE_S_MAX = 15
#: All neighbours, in the order in which they run.
ROWS: dict[str, Neighbour | Crowd] = {**NEIGHBOURS, **LIGHT, **CROWDS}


class Options(NamedTuple):
    """seconds: of the neighbour alone, and of each kind of small request."""

    rounds: int
    seconds: float
    crowd_seconds: float
    is_same_client: bool
    is_proxied: bool


class Turns:
    """Adds figures and failures to the results as they come. files: the clients' folder."""

    def __init__(self, results: Results, files: Path, options: Options) -> None:
        self._results, self._files, self._options = results, files, options

    def run(self, stores: Sequence[Store], neighbours: Sequence[str]) -> None:
        """Start the stores with only the objects that these neighbours need, and measure."""
        if any(ROWS[name].needs == "tree" for name in neighbours):
            renew(self._files, "tree", 1)
        self._renew_upload()
        try:
            with ThreadPoolExecutor(len(stores)) as threads:
                clients = list(filter(None, threads.map(partial(self._start, neighbours=neighbours), stores)))
            if NEIGHBOURS.keys() & neighbours:
                print(heading(), file=sys.stderr)
            for name in neighbours:
                self._add_row(name, stores)
                for number in range(self._options.rounds):
                    self._round(clients[:: -1 if number % 2 else 1], name)
        finally:
            for store in stores:
                store.kill()

    def _add_row(self, name: str, stores: Sequence[Store]) -> None:
        if name in CROWDS:
            self._results.crowds[name] = {store.name: [] for store in stores}
        elif name in LIGHT:
            self._results.light[name] = {store.name: [] for store in stores}
        else:
            self._results.turns[name] = {store.name: [] for store in stores}

    def _duration_s(self, name: str) -> float:
        return self._options.crowd_seconds if name in CROWDS else self._options.seconds

    def _renew_upload(self) -> None:
        """dynafs would not store the same bytes twice."""
        (self._files / "up").write_bytes(os.urandom(TRANSFER_BYTES))

    def _start(self, store: Store, neighbours: Sequence[str]) -> Client | None:
        with self._noting_failure(f"the start of {store.name}"):
            needs = {ROWS[name].needs for name in neighbours}
            if "encryption" in needs:
                add_master_key(store)
            store.start(is_proxied=self._options.is_proxied)
            client = Client(store, self._files, is_same=self._options.is_same_client)
            client.prepare()
            provide(store, needs, self._files)
            if "encryption" in needs:
                provide_encrypted_bucket(store)
            if CROWDS.keys() & neighbours:
                provide_clips(client)
            paced = {name: one for name, one in (CROWDS | LIGHT).items() if name in neighbours}
            provide_film(client, (one.size * one.viewed_bytes(self._duration_s(name)) for name, one in paced.items()))
            settle(store)
            return client
        store.kill()
        return None

    def _round(self, clients: Sequence[Client], name: str) -> None:
        if name in NEIGHBOURS:
            self._renew_upload()
        for client in clients:
            store = client.store
            with self._noting_failure(f"{name} at {store.name}"):
                try:
                    print(self._add_turn(client, name), file=sys.stderr)
                finally:
                    store.check_running()
                    if name in CROWDS or not settle(store, SETTLE_S_MAX):
                        self._restart(store)

    def _restart(self, store: Store) -> None:
        """After its viewers have left, MinIO can fill the processors for a minute, during the next store's turn."""
        store.stop()
        store.start(is_proxied=self._options.is_proxied)
        settle(store, SETTLE_S_MAX)

    def _add_turn(self, client: Client, name: str) -> str:
        """Measure one turn, and return a line with its figures."""
        store = client.store
        os.sync()
        for pid in store.pids():
            reset_peak_resident(pid)
        if name in NEIGHBOURS:
            turn = self._turn(client, NEIGHBOURS[name])
            store.check_running()
            self._results.turns[name][store.name].append(turn)
            return row(name, store.name, [turn])
        if name in CROWDS:
            crowd = beside_crowd(store, self._files, CROWDS[name], self._duration_s(name))
            self._results.crowds[name][store.name].append(crowd)
            figures = zip(CROWD_TITLES, crowd_cells([crowd]), strict=True)
        else:
            light = beside_light(store, self._files, LIGHT[name], self._duration_s(name))
            self._results.light[name][store.name].append(light)
            figures = zip(LIGHT_TITLES, light_cells([light]), strict=True)
        return " | ".join([name, store.name, *map(": ".join, figures)])

    def _turn(self, client: Client, neighbour: Neighbour) -> Turn:
        if neighbour.command is None:
            return self._measure(client)
        environment = client.store.client_environment("tree") | {"PYTHONPATH": str(ROOT)}
        with closing(Load(neighbour.command(client.store, client.signer), environment, self._files)) as load:
            warm = load.mark(WARM_UP_S, 2 * neighbour.burst)
            joined = load.mark(self._options.seconds, warm.units + 2 * neighbour.burst)
            last_unit = joined.units + neighbour.measured_units
            turn = self._measure(client, lambda: neighbour.measured_units > 0 and load.mark().units < last_unit)
            turn.rates = Rates(joined.rate_since(warm), load.mark().rate_since(joined), load.finish())
        if (turn.rates.error_share == 1) != neighbour.is_refused:
            raise CaseFailed(f"{turn.rates.error_share:.1%} of the neighbour's requests failed")
        return turn

    def _measure(self, client: Client, should_repeat: Callable[[], bool] = lambda: False) -> Turn:
        """The upload comes last and only once, because it leaves work behind."""
        gets_ms: list[float] = []
        puts_ms: list[float] = []
        downs: list[Transfer] = []
        while not downs or should_repeat():
            gets_ms += client.latencies_ms("GET", self._options.seconds)
            puts_ms += client.latencies_ms("PUT", self._options.seconds)
            downs.append(client.download())
        return Turn(
            gets_ms=gets_ms,
            puts_ms=puts_ms,
            down=Transfer(mean(one.time_s for one in downs), any(one.is_cut_off for one in downs)),
            up=client.upload(),
            peak_mib=max(map(peak_resident_bytes, client.store.pids())) // MIB,
        )

    @contextmanager
    def _noting_failure(self, what: str) -> Iterator[None]:
        try:
            yield
        except (CaseFailed, OSError, HTTPException) as error:
            self._results.failures.append(f"{what}: {error}")
            print(f"failed: {what}: {error}", file=sys.stderr)
