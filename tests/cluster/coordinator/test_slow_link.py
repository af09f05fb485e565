"""Real nodes behind relays that throttle, with a queue of any depth. The simulator has the other cases."""

import itertools

from dynafs.core.wire.segments import chunk_id_of
from tests.support.proxy import Proxy
from tests.support.waiting import until

REQUEST_S, DELAY_S = 2.0, 0.02
SIZE_BYTES = 1 << 20


async def test_chunk_that_outlasts_the_request_timeout_is_stored_and_read(make_cluster, session, rng):
    """The entry node is no owner, so the chunk crosses a link both times. `ring status` shows the distance."""
    cluster = make_cluster(n=2, r=1, w=2, timeouts={"request_s": REQUEST_S})
    relays = {pair: Proxy(cluster.peer_ports[pair[1]]) for pair in itertools.permutations(cluster.names, 2)}
    for pair, relay in relays.items():
        relay.delay_s, relay.bytes_per_s = DELAY_S, SIZE_BYTES / (1.3 * REQUEST_S)
        cluster.addresses[pair] = await relay.start()
    try:
        await cluster.start()
        body = rng.randbytes(SIZE_BYTES)
        owners = cluster.nodes["n1"].services.cluster.owners(chunk_id_of(body))
        (entry_node,) = set(cluster.names) - set(owners)
        await until(cluster.nodes[entry_node].services.has_quorum)
        async with session.put(cluster.file_url("demo/f", entry_node), data=body) as response:
            assert response.status == 201, await response.text()
        async with session.get(cluster.file_url("demo/f", entry_node)) as response:
            assert await response.read() == body
        async with session.get(f"{cluster.url(entry_node)}/v1/ring/status") as response:
            trips_ms = {one["node"]: one["round_trip_ms"] for one in (await response.json())["nodes"]}
        assert trips_ms.pop(entry_node) is None
        assert min(trips_ms.values()) >= 2000 * DELAY_S - 2
    finally:
        await cluster.stop()
        for relay in relays.values():
            await relay.close()
