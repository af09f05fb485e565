"""How long `dynafs who` takes among many users, on three real nodes. The aim is 2 s among 10,000.

Each user is in ten of a hundred groups, and each group has a named policy for a bucket of its own. One group also has
all users, and gives each a home folder. Every tenth user has a grant, and every twentieth a policy of its own. The
first question goes to a node that has not read the keys yet. Meanwhile, a second client asks that node for its health.

tools/dev bench who [--users 10000] [--rounds 5]
"""

import argparse
import asyncio
import json
import statistics
import tempfile
import time
from pathlib import Path
from random import Random

from aiohttp import ClientSession

from dynafs.api.spec import BucketSpec, GroupSpec, KeySpec, PolicySpec, Spec
from dynafs.client import DynafsClient
from tools.bench import machine
from tools.bench.peers.stores import DynafsStore, running
from tools.bench.teams import GROUP_COUNT, GROUPS_OF_USER, SECRET, policy_for

AIM_S = 2.0
#: (bucket, path): one team's bucket, the home folders of all users, and that of one
PLACES = (("team-00", ""), ("homes", ""), ("homes", "user-1/"))
_HOME = "${aws:username}/*"
_HOMES = [
    {"Effect": "Allow", "Action": "s3:*Object", "Resource": f"arn:aws:s3:::homes/{_HOME}"},
    {
        "Effect": "Allow",
        "Action": "s3:ListBucket",
        "Resource": "arn:aws:s3:::homes",
        "Condition": {"StringLike": {"s3:prefix": _HOME}},
    },
]


def company(user_count: int) -> Spec:
    """Return all buckets, users, groups and policies."""
    draw = Random(0)
    names = [f"team-{number:02}" for number in range(GROUP_COUNT)]
    members: dict[str, list[str]] = {name: [] for name in (*names, "all")}
    keys = {}
    for number in range(user_count):
        key_id = f"user-{number}"
        keys[key_id] = KeySpec(
            secret=SECRET,
            grants={f"team-00/{key_id}/": ("read", "write")} if number % 10 == 0 else {},
            policy=policy_for(f"own-{number}") if number % 20 == 1 else "",
        )
        for name in (*draw.sample(names, GROUPS_OF_USER), "all"):
            members[name].append(key_id)
    texts = {name: policy_for(name) for name in names} | {
        "all": json.dumps({"Version": "2012-10-17", "Statement": _HOMES})
    }
    return Spec(
        {bucket: BucketSpec() for bucket, _ in PLACES},
        keys,
        policies={name: PolicySpec(policy=text) for name, text in texts.items()},
        groups={name: GroupSpec(members=tuple(some), policies=(name,)) for name, some in members.items()},
    )


async def timed(client: DynafsClient, other: ClientSession, bucket: str, path: str) -> tuple[float, float, int]:
    """Return the seconds of one question, those of the slowest other request meanwhile, and how many have access."""
    began_s = time.monotonic()
    asking = asyncio.create_task(client.who(bucket, path))
    slowest_s = 0.0
    while not asking.done():
        sent_s = time.monotonic()
        async with other.get("/healthz"):
            slowest_s = max(slowest_s, time.monotonic() - sent_s)
        await asyncio.wait([asking], timeout=0.02)
    return time.monotonic() - began_s, slowest_s, len(asking.result().accessors)


async def measure(work: Path, user_count: int, rounds: int) -> None:
    """Ask about each place, on a new cluster."""
    async with running(DynafsStore("dynafs", work / "dynafs")) as store:
        async with DynafsClient(store.native_urls[0]) as client:
            while not (await client.apply_spec(company(user_count))).is_complete:
                pass
        url = store.native_urls[1]
        async with DynafsClient(url, is_ring_aware=False) as client, ClientSession(url) as other:
            first_s, slowest_s, _ = await timed(client, other, *PLACES[0])
            print(f"{user_count} users; the aim is {AIM_S:.0f} s")
            print(f"first question: {first_s:.2f} s; other requests took up to {slowest_s * 1000:.0f} ms")
            for bucket, path in PLACES:
                times_s, waits_s, counts = zip(
                    *[await timed(client, other, bucket, path) for _ in range(rounds)], strict=True
                )
                print(
                    f"{bucket}/{path}: {counts[0]} have access; median {statistics.median(times_s):.2f} s, "
                    f"worst {max(times_s):.2f} s; other requests took up to {max(waits_s) * 1000:.0f} ms"
                )


def main() -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--users", type=int, default=10_000)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--data", type=Path, default=None)
    chosen = parser.parse_args()
    print(machine.heading())
    with tempfile.TemporaryDirectory(dir=chosen.data) as work:
        asyncio.run(measure(Path(work), chosen.users, chosen.rounds))


if __name__ == "__main__":
    main()
