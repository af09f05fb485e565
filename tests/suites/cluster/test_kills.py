"""Real processes under load, killed with SIGKILL at random moments."""

import asyncio
import random
import time
from dataclasses import replace
from pathlib import Path

import aiohttp
import pytest

from dynafs.sim.checks.linearizability import Operation, first_violation, is_linearizable
from tests.support.one_shot import one_shot_session
from tests.support.processes import PatientCluster
from tests.support.waiting import until

CLIENT_TIMEOUT = aiohttp.ClientTimeout(total=60)


@pytest.fixture
async def running(tmp_path: Path):
    """Return three running processes."""
    made = PatientCluster(tmp_path)
    await made.start()
    yield made
    assert set((await made.stop()).values()) == {0}, "a node did not stop cleanly"


class Recorder:
    """Clients that read, write and delete a few files through random nodes and record the results. Some writes only
    replace what was read last."""

    def __init__(self, cluster: PatientCluster, rng: random.Random, files: int) -> None:
        self.cluster, self.rng = cluster, rng
        self.history: dict[str, list[Operation]] = {f"f{i}": [] for i in range(files)}
        #: {file: its value and ETag when it was last read, None for no file}
        self.known: dict[str, tuple[str, str] | None] = {}
        self.count = 0
        self.stopped = False

    async def client(self, session: aiohttp.ClientSession) -> None:
        while not self.stopped:
            name = self.rng.choice(list(self.history))
            url = f"{self.cluster.url(self.rng.choice(self.cluster.names))}/v1/files/demo/{name}"
            kind = self.rng.choices([self.read, self.put, self.swap, self.delete], [6, 3, 3, 1])[0]
            await kind(session, name, url)

    async def read(self, session: aiohttp.ClientSession, name: str, url: str) -> None:
        called = time.monotonic()
        try:
            async with session.get(url) as response:
                body = await response.text()
                if response.status in (200, 404):
                    value = body[:20].rstrip() if response.status == 200 else None
                    self.known[name] = None if value is None else (value, response.headers["ETag"])
                    self.history[name].append(Operation("read", value, called, time.monotonic()))
                else:
                    assert response.status == 503, body
        except aiohttp.ClientError, TimeoutError:
            await asyncio.sleep(0.01)

    async def put(self, session: aiohttp.ClientSession, name: str, url: str) -> None:
        value, body = self.contents()
        await self.write(session.put(url, data=body), name, Operation("write", value, time.monotonic()), 201)

    async def swap(self, session: aiohttp.ClientSession, name: str, url: str) -> None:
        value, body = self.contents()
        expected, etag = self.known.get(name) or (None, "")
        condition = {"If-Match": etag} if etag else {"If-None-Match": "*"}
        operation = Operation("swap", value, time.monotonic(), expected=expected)
        if await self.write(session.put(url, data=body, headers=condition), name, operation, 201) == 412:
            self.history[name].append(replace(operation, kind="refusal", returned=time.monotonic()))

    def contents(self) -> tuple[str, bytes]:
        """Some are small and inline, some in chunks. The value is at the front, and the rest must be complete."""
        self.count += 1
        value = f"v{self.count}"
        return value, value.ljust(20).encode() + b"." * self.rng.choice([0, 100, 150_000])

    async def delete(self, session: aiohttp.ClientSession, name: str, url: str) -> None:
        called = time.monotonic()
        outcome = await self.write(session.delete(url), name, Operation("write", None, called), 204)
        if outcome == 404:
            self.history[name].append(Operation("read", None, called, time.monotonic()))

    async def write(self, request, name: str, operation: Operation, good: int) -> int:
        try:
            async with request as response:
                reply = await response.json() if response.status >= 400 else {}
                if response.status == good:
                    self.history[name].append(replace(operation, returned=time.monotonic()))
                elif response.status not in (404, 412) and reply["error"].get("outcome") != "not_written":
                    assert response.status in (409, 503), reply
                    if reply["error"]["code"] != "read_quorum_lost":
                        self.history[name].append(operation)
                return response.status
        except aiohttp.ClientConnectorError:
            await asyncio.sleep(0.01)  # never sent
        except aiohttp.ClientError, TimeoutError:
            self.history[name].append(operation)
        return 0

    def check(self) -> None:
        for name, operations in self.history.items():
            assert is_linearizable(operations), (
                f"{name} is not linearizable from here on: {first_violation(operations)}"
            )


async def test_history_is_linearizable_while_one_node_at_a_time_is_killed(running, rng: random.Random) -> None:
    """Goal: strong mode is a linearizable register per file. Method: random clients, random SIGKILLs of single nodes,
    then a checker over the recorded history."""
    recorder = Recorder(running, rng, files=6)
    async with one_shot_session(CLIENT_TIMEOUT) as session:
        clients = [asyncio.create_task(recorder.client(session)) for _ in range(6)]
        for _ in range(3):
            name = rng.choice(running.names)
            await asyncio.sleep(rng.uniform(0.2, 0.8))
            await running.kill(name)
            await asyncio.sleep(rng.uniform(0.2, 0.8))
            await running.start(name)
        await until(lambda: sum(map(len, recorder.history.values())) > 100)
        recorder.stopped = True
        await asyncio.gather(*clients)
        for name in recorder.history:
            for node in running.names:
                await recorder.read(session, name, f"{running.url(node)}/v1/files/demo/{name}")
    total = sum(map(len, recorder.history.values()))
    print(f"{total} operations recorded")
    assert total > 100
    recorder.check()


async def test_one_client_of_many_holds_a_lock_while_nodes_are_killed(running, rng: random.Random) -> None:
    """Goal: a file created if absent is a lock. Method: clients race for it through all nodes while one of them is
    killed; the file then names the client that got 201, if there was one."""
    async with one_shot_session(CLIENT_TIMEOUT) as session:

        async def take(race: int, number: int) -> int:
            url = f"{running.url(running.names[number % 3])}/v1/files/demo/lock{race}"
            try:
                async with session.put(url, data=b"%d" % number, headers={"If-None-Match": "*"}) as response:
                    return response.status
            except aiohttp.ClientError, TimeoutError:
                return 0

        for race in range(6):
            tries = [asyncio.create_task(take(race, number)) for number in range(12)]
            await asyncio.sleep(rng.uniform(0, 0.1))
            victim = rng.choice(running.names)
            await running.kill(victim)
            statuses = await asyncio.gather(*tries)
            await running.start(victim)
            winners = [number for number, status in enumerate(statuses) if status == 201]
            assert len(winners) <= 1, (race, statuses)
            for name in running.names:
                async with session.get(f"{running.url(name)}/v1/files/demo/lock{race}") as response:
                    assert not winners or int(await response.text()) == winners[0], (race, statuses)


async def test_no_acknowledged_file_is_lost_when_all_nodes_are_killed_under_load(running, rng: random.Random) -> None:
    """Goal: 201 means durable. Method: clients PUT new files, all nodes are killed at a random moment, several times,
    and every acknowledged file is read back completely."""
    acknowledged: dict[str, int] = {}
    async with one_shot_session(CLIENT_TIMEOUT) as session:
        for round_number in range(4):
            stopped = False

            async def client(number: int, round_number: int = round_number) -> None:
                count = 0
                while not stopped:  # noqa: B023
                    count += 1
                    name, seed = f"{round_number}-{number}-{count}", rng.randrange(2**32)
                    body = random.Random(seed).randbytes(rng.choice([10, 5_000, 100_000, 1_500_000]))
                    node = rng.choice(running.names)
                    try:
                        async with session.put(f"{running.url(node)}/v1/files/load/{name}", data=body) as response:
                            if response.status == 201:
                                acknowledged[name] = hash(body)
                    except aiohttp.ClientError, TimeoutError:
                        await asyncio.sleep(0.01)

            clients = [asyncio.create_task(client(i)) for i in range(6)]
            while len(acknowledged) < 6 * (round_number + 1):
                await asyncio.sleep(0.05)
            await asyncio.sleep(rng.uniform(0.3, 1.0))
            await running.kill(*running.names)
            stopped = True
            await asyncio.gather(*clients)
            await running.start()
            for name, expected in acknowledged.items():
                async with session.get(f"{running.url(rng.choice(running.names))}/v1/files/load/{name}") as response:
                    body = await response.read()
                    assert (response.status, hash(body)) == (200, expected), f"{name} was acknowledged and is not there"
    print(f"{len(acknowledged)} files acknowledged")
    assert len(acknowledged) > 20


async def test_with_two_of_three_killed_answers_come_within_five_seconds(running) -> None:
    """With killed, not stopped, nodes the answer is 503 with the right code: no hang, and no 404 for an existing
    file."""
    async with one_shot_session(CLIENT_TIMEOUT) as session:
        url = f"{running.url('n1')}/v1/files/demo/f"
        async with session.put(url, data=b"x" * 200_000) as response:
            assert response.status == 201
        await running.kill("n2", "n3")
        for method, code in (("GET", "read_quorum_lost"), ("PUT", "write_quorum_lost"), ("DELETE", "read_quorum_lost")):
            started = time.monotonic()
            data = b"y" * 200_000 if method == "PUT" else None
            async with session.request(method, url, data=data) as response:
                assert (response.status, (await response.json())["error"]["code"]) == (503, code)
            assert time.monotonic() - started < 5
        await running.start("n2", "n3")
        async with session.get(url) as response:
            assert await response.read() == b"x" * 200_000
