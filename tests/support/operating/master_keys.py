"""Restarting a `LocalCluster` with a new master key, and checking that it still encrypts."""

import json
import random

from tests.support.encryption import MASTER_KEY
from tests.support.lost_nodes import request, run

MARKER, NEW_KEY, CUSTOMER_KEY = (random.Random(seed).randbytes(32) for seed in (1, 2, 3))
NEW = {"encryption": {"master_key": NEW_KEY.hex()}}
BOTH = {"encryption": {"master_key": NEW_KEY.hex(), "master_key_previous": MASTER_KEY}}


async def restart(cluster, *names, **changes):
    await cluster.stop(*names)
    await cluster.start(*names, **changes)


async def status(cluster, at="n1"):
    return json.loads(await run(cluster, "encryption status --json", at))


async def put(cluster, at, path="demo/f", data=MARKER):
    return (await request(cluster, at, f"/v1/files/{path}", "PUT", data=data))[0]
