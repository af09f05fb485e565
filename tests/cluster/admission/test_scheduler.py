"""Properties of the fair scheduler, with a clock that only the work of requests moves."""

import asyncio
import gc
import math
import time
import weakref
from collections import Counter
from contextlib import suppress
from random import Random

import pytest

from dynafs.cluster.admission.scheduler import Scheduler
from dynafs.cluster.admission.thread_share import PAUSE_FACTOR, PAUSE_S_MAX, ThreadShare
from dynafs.cluster.admission.tickets import Metered, Ticket, charged, next_turn, used_s
from dynafs.errors import Overloaded
from dynafs.local.observe.supervision import name_of
from dynafs.objects.catalog.listing_slots import ListingSlots
from tests.support.waiting import WAIT_S_MAX

seeded = pytest.mark.parametrize("seed", range(5))


class Node:
    """order: the client of each turn so far."""

    def __init__(self, is_moving=bool, connections_max=4096):
        self.now_s, self.used_s, self.order = 0.0, Counter(), []
        self.scheduler = Scheduler(lambda: self.now_s, ThreadShare(is_moving), connections_max)

    def work(self, client, cost_s):
        self.now_s += cost_s
        self.used_s[client] += cost_s
        self.order.append(client)

    def request(self, client, cost_s=0.001, pieces=0, then=None, ticket=None):
        ticket = ticket or Ticket(self.scheduler)

        async def serve():
            if (turn := ticket.first_turn(client)) is not None:
                await turn
            self.work(client, cost_s)
            for _ in range(pieces):
                await asyncio.sleep(0)
                await ticket.next_turn(1 << 20)
                self.work("piece", cost_s)
            return None if then is None else await then()

        return asyncio.create_task(Metered(ticket, serve()))

    async def connection(self, client, cost_s, until_s):
        while self.now_s < until_s:
            await self.request(client, cost_s)


async def iterate_until(is_reached):
    deadline_s = time.monotonic() + WAIT_S_MAX
    while not is_reached():
        assert time.monotonic() < deadline_s, "a request never gets its turn"
        await asyncio.sleep(0)


async def outcomes(work):
    done = asyncio.gather(*work, return_exceptions=True)
    await iterate_until(done.done)
    return done.result()


@seeded
async def test_shares_are_equal_by_cost_whatever_the_connections(seed):
    random, node = Random(seed), Node()
    clients = {name: (random.uniform(0.0005, 0.004), random.randint(6, 64)) for name in range(random.randint(2, 4))}
    connections = [node.connection(name, cost_s, 1) for name, (cost_s, count) in clients.items() for _ in range(count)]
    running = asyncio.gather(*connections)
    await iterate_until(lambda: node.now_s >= 1)
    assert node.used_s == pytest.approx(dict.fromkeys(clients, 1 / len(clients)), rel=0.1)
    await running


@seeded
async def test_nobody_starves_beside_floods(seed):
    random, node = Random(seed), Node()
    floods = [node.request(random.randrange(3)) for _ in range(600)]
    for _ in range(8):
        await outcomes([node.request("modest", random.uniform(0.0001, 0.01))])
    assert len(node.order) < 300
    assert not any(await outcomes(floods))


@pytest.mark.parametrize(("transfers", "small"), [(4, 400), (60, 20)])
async def test_small_requests_and_pieces_of_a_client_take_turns(transfers, small):
    node = Node()
    large = [node.request("one", 0.005, pieces=20) for _ in range(transfers)]
    await iterate_until(lambda: node.order.count("one") == transfers)
    node.order.clear()
    await outcomes([*large, *(node.request("one", 0.005) for _ in range(small))])
    assert 10 <= node.order[:40].count("piece") <= 30


async def test_new_viewers_of_one_client_get_short_iterations_and_most_turns():
    node = Node()
    viewers = [node.request("one", pieces=9) for _ in range(200)]
    await iterate_until(lambda: node.order.count("one") == 200)
    newcomers = [node.request("one") for _ in range(200)]
    await iterate_until(lambda: node.order.count("one") > 200)
    node.order.clear()
    for _ in range(10):
        await asyncio.sleep(0)
    assert len(node.order) < 100
    assert node.order.count("one") > 2 * node.order.count("piece") > 0
    await outcomes([*viewers, *newcomers])


async def test_download_does_not_queue_behind_a_crowd_of_listings_of_its_client():
    node = Node()
    slots = ListingSlots(connections_max=4096)

    async def list_page():
        async with slots.hold():
            for _ in range(4):
                await next_turn()
                node.work("rows", 0.003)

    crowd = [node.request("one", 0, then=list_page) for _ in range(200)]
    await iterate_until(lambda: node.order.count("rows") >= 300)
    node.order.clear()
    await outcomes([node.request("one", pieces=4)])
    assert node.order.count("rows") < 30
    await outcomes(crowd)


async def test_requests_that_wait_hold_nothing_and_cost_nothing():
    node, disk = Node(), asyncio.Event()
    waiting = [node.request("one", then=disk.wait) for _ in range(200)]
    await iterate_until(lambda: len(node.order) == 200)
    assert not any(await outcomes([node.request("one"), node.request("other", 10)]))
    disk.set()
    await outcomes(waiting)
    assert node.scheduler.account_of("one").used_s == pytest.approx(0.2, rel=0.1)


@seeded
async def test_no_way_of_ending_leaves_a_turn_behind(seed):
    async def fail():
        raise ConnectionResetError

    random, requests = Random(seed), []
    node = Node(lambda: random.random() < 0.05, connections_max=30)
    tickets = [Ticket(node.scheduler) for _ in range(300)]
    for ticket in tickets:
        requests.append(
            node.request(random.randrange(4), 0.002, random.randrange(3), random.choice([None, fail]), ticket)
        )
        if random.random() < 0.3:
            random.choice(requests[-20:]).cancel()
        if random.random() < 0.3:
            await asyncio.sleep(0)
    ends = {type(one) for one in await outcomes(requests)}
    assert ends == {type(None), ConnectionResetError, Overloaded, asyncio.CancelledError}
    await iterate_until(lambda: node.scheduler.queued_count == 0)
    assert not any(ticket.account for ticket in tickets)
    assert not any(await outcomes(node.request(number % 4) for number in range(28)))


@pytest.mark.parametrize("clients", [1, 7])
async def test_nobody_is_refused_below_the_limit_on_connections(clients):
    node = Node()
    assert not any(await outcomes(node.request(number % clients) for number in range(4096)))


async def test_requests_of_dropped_connections_neither_pile_up_nor_shut_others_out():
    node = Node(connections_max=40)
    clients = ["heavy"] * 100 + ["a", "b"] * 2
    requests = [node.request(client, 0.02) for client in clients]
    await asyncio.sleep(0)
    assert node.scheduler.queued_count <= 42
    assert {client for client, error in zip(clients, await outcomes(requests), strict=True) if error} == {"heavy"}


@pytest.mark.parametrize(("clients", "hiccup_s"), [(200, 0.05), (20, 2)])
async def test_a_hiccup_does_not_stall_the_client_that_it_hits(clients, hiccup_s):
    node = Node()
    others = [asyncio.create_task(node.connection(name, 0.002, math.inf)) for name in [*range(clients)] * 4]
    try:
        await iterate_until(lambda: node.now_s > 0.012 * clients)
        await node.request("unlucky", hiccup_s)
        began_s = node.now_s
        await node.request("unlucky")
        assert node.now_s - began_s < 1
    finally:
        for one in others:
            one.cancel()
        await outcomes(others)


@pytest.mark.parametrize(("per_s", "piece_bytes"), [(7, 0), (40, 64 << 10)], ids=["requests", "20 Mbit/s"])
async def test_a_light_neighbour_leaves_a_busy_client_most_of_its_rate(per_s, piece_bytes):
    """An iteration of the loop costs half as much as a request here, so batching matters."""

    async def served_s(per_s):
        node = Node()
        transfer = Ticket(node.scheduler)
        transfer.first_turn("light")
        work = [asyncio.create_task(node.connection("busy", 0.0003, 1)) for _ in range(32)]
        while node.now_s < 1:
            node.now_s += 0.00015
            if len(work) - 32 < per_s * node.now_s:
                light = transfer.next_turn(piece_bytes) if piece_bytes else node.request("light", 0.0003)
                work.append(asyncio.ensure_future(light))
            await asyncio.sleep(0)
        await asyncio.gather(*work)
        return node.used_s["busy"]

    assert await served_s(per_s) > 0.85 * await served_s(0)


@pytest.mark.parametrize("disk_s", [0, 0.08])
async def test_the_steps_of_a_modest_request_wait_for_few_requests_of_a_flood(disk_s):
    async def take_steps():
        await asyncio.sleep(0)  # for the turns that were granted before it came
        written_s = node.now_s + disk_s
        await iterate_until(lambda: node.now_s >= written_s)
        began_s = node.now_s
        for _ in range(20):
            await asyncio.sleep(0)
        return node.now_s - began_s

    node = Node()
    flood = asyncio.gather(*(node.connection("busy", 0.0003, 0.3) for _ in range(64)))
    await iterate_until(lambda: node.now_s > 0.1)
    assert await node.request("modest", then=take_steps) < 0.02
    await flood


async def test_parts_of_a_request_are_not_refused_and_their_waits_count_once():
    async def part():
        await next_turn()
        node.work("one", 0.01)

    async def parts():
        await asyncio.gather(*(charged(part()) for _ in range(20)))
        return ticket.queued_s

    node = Node(connections_max=4)
    ticket = Ticket(node.scheduler)
    assert 0 < await node.request("one", then=parts, ticket=ticket) <= node.now_s


async def test_a_refusal_is_freed_without_the_garbage_collector():
    async def refused(_held):
        with suppress(Overloaded):
            await Ticket(node.scheduler).first_turn("one")

    node, held = Node(connections_max=1), weakref.WeakSet([body := asyncio.Event()])
    requests = [node.request("one", 1), node.request("one"), asyncio.create_task(refused(body))]
    del body
    gc.disable()
    try:
        assert not any(await outcomes(requests))
        assert not held
    finally:
        gc.enable()


@pytest.mark.parametrize("is_moving", [False, True])
@pytest.mark.parametrize("neighbour", [None, "one", "other"])
async def test_requests_pause_for_transfers_but_those_not_for_themselves(neighbour, is_moving, monkeypatch):
    loop, pauses = asyncio.get_running_loop(), []
    monkeypatch.setattr(loop, "call_later", lambda pause_s, *call: (pauses.append(pause_s), loop.call_soon(*call)))
    node = Node(lambda: is_moving)
    transfers = [node.request("one", pieces=50) for _ in range(4)]
    await iterate_until(lambda: len(node.order) > 100)
    await outcomes([*transfers, *(node.request(neighbour) for _ in range(50 if neighbour else 0))])
    assert bool(pauses) == (is_moving and neighbour is not None)


@seeded
def test_pauses_are_in_proportion_bounded_and_end_with_the_transfer(seed):
    random, moving = Random(seed), [True]
    share = ThreadShare(lambda: moving[0])

    def paused_s(spent_s):
        return share.pause_s(spent_s) + sum(iter(lambda: share.pause_s(0), 0))

    steps_s = [random.uniform(0.0001, 0.004) for _ in range(500)]
    assert 0.75 * PAUSE_FACTOR < sum(map(paused_s, steps_s)) / sum(steps_s) <= PAUSE_FACTOR
    assert 0 < paused_s(60) < 1.001 * PAUSE_S_MAX
    assert share.pause_s(60)
    moving[0] = False
    assert not share.pause_s(60)
    moving[0] = True
    assert not share.pause_s(0)


async def test_the_parts_of_a_request_that_never_waits_let_others_in():
    async def render():
        for _ in range(10):
            node.work("part", 0.001)
            await next_turn()

    node = Node()
    await outcomes([node.request("one", then=render), node.request("other")])
    assert node.order.index("other") < 5


async def test_a_lone_client_has_many_turns_in_each_iteration():
    node = Node()
    requests = [node.request("one", 0.0003) for _ in range(200)]
    for _ in range(12):
        await asyncio.sleep(0)
    assert all(one.done() for one in requests)


async def test_a_task_that_outlives_its_request_is_not_charged_to_the_next():
    async def background():
        await iterate_until(lambda: "next" in node.order)
        return used_s()

    async def leave_task():
        return asyncio.create_task(background())

    node = Node()
    ticket = Ticket(node.scheduler)
    task = await node.request("first", then=leave_task, ticket=ticket)
    assert await node.request("next", then=lambda: task, ticket=ticket) == 0


async def test_the_task_of_a_request_can_be_listed():
    request = Node().request("one")
    assert name_of(request).endswith("serve")
    await request
