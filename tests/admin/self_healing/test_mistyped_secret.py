"""A member that a slip of all the others has cut off gets its share back, and the store becomes healthy."""

import os

from tests.support.local_cluster import SECRET
from tests.support.lost_nodes import request, run, wait_for
from tests.support.waiting import until

HEALING = {"anti_entropy_after_return_s": 0.2}
AT_ONCE = {"out_after_s": 0.5, "rebuild_after_s": 0.5}
OTHERS = ("n2", "n3", "n4")


async def test_store_is_healthy_once_the_secret_is_corrected(make_cluster):
    cluster = make_cluster(count=4, healing=HEALING, timeouts={"request_s": 2.0, "ping_timeout_s": 4.0})
    await cluster.start()
    contents = os.urandom(3 << 20)
    await request(cluster, "n1", "/v1/files/demo/f?w=3", "PUT", data=contents)
    await cluster.wait_settled()
    await cluster.stop(*OTHERS)
    await cluster.launch(*OTHERS, cluster={"secret": f'"{SECRET}"'}, healing=HEALING | AT_ONCE)
    await wait_for(cluster, "status", "its data has been rebuilt on the others", "n2")
    await cluster.stop(*OTHERS)
    await cluster.launch(*OTHERS)

    # The pause delays the change back, as a lack of room would.
    for node in cluster.names:
        await wait_for(cluster, f"jobs --node {node} --pause absences", "paused", node)
    services = cluster.nodes["n1"].services
    await until(lambda: "n1" in services.cluster.view.vacated and not services.cluster.view.away, 60)
    assert "may lack" not in (await wait_for(cluster, "status", "Next", "n2")).string

    for node in cluster.names:
        await run(cluster, f"jobs --node {node} --resume absences")
    await until(lambda: services.ring.loads["n1"], 60)
    await wait_for(cluster, "status", "^healthy")
    assert await request(cluster, "n1", "/v1/files/demo/f?r=3") == (200, contents)
