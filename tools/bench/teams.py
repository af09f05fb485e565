#!/usr/bin/env python3
"""What ten groups cost a 4 KiB GET, on three real nodes with many users. Needs wrk.

Each user is in ten of a hundred groups, and each group has a policy for a bucket of its own. The same files are read in
turns by two pairs of keys. In one pair, both have a grant, and one is also in ten groups. In the other, one has the
permission in its own policy, and the other through the last of its ten groups.

tools/dev bench teams [--users 10000] [--rounds 9] [--seconds 3]
"""

import argparse
import asyncio
import json
import tempfile
import time
from pathlib import Path

from dynafs.api.spec import GroupSpec, KeySpec, PolicySpec, Spec
from dynafs.client import DynafsClient
from dynafs.cluster.jobs.tasks import gather_bounded
from tools.bench import machine
from tools.bench.peers.stores import DynafsStore, running
from tools.bench.policies import LOAD, PATHS, compare
from tools.bench.s3_requests import BUCKET
from tools.bench.sessions import variant

GROUP_COUNT = 100
GROUPS_OF_USER = 10
SECRET = "the-secret-of-all-users"
#: (a key without groups, one with them)
PAIRS = (("grant", "grant-10"), ("policy", "groups"))


def policy_for(bucket: str) -> str:
    """Return the policy of a team that owns a bucket."""
    resources = [f"arn:aws:s3:::{bucket}", f"arn:aws:s3:::{bucket}/*"]
    return json.dumps(
        {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "s3:*", "Resource": resources}]}
    )


def company(user_count: int) -> Spec:
    """Return all users and groups, with the keys that are measured."""
    names = [f"team-{number:02}" for number in range(GROUP_COUNT)]
    keys = {f"user-{number}": KeySpec(secret=SECRET) for number in range(user_count)}
    members: dict[str, list[str]] = {name: [] for name in names}
    for number, key_id in enumerate(keys):
        for step in range(GROUPS_OF_USER):
            members[names[(number + 7 * step) % GROUP_COUNT]].append(key_id)
    for name in names[-GROUPS_OF_USER:]:
        members[name] += ["grant-10", "groups"]
    keys |= dict.fromkeys(PAIRS[0], KeySpec(secret=SECRET, grants={BUCKET: ("read",)}))
    keys |= {"policy": KeySpec(secret=SECRET, policy=policy_for(BUCKET)), "groups": KeySpec(secret=SECRET)}
    return Spec(
        access_keys=keys,
        policies={name: PolicySpec(policy=policy_for(BUCKET if name == names[-1] else name)) for name in names},
        groups={name: GroupSpec(members=tuple(members[name]), policies=(name,)) for name in names},
    )


async def measure(work: Path, user_count: int, rounds: int, seconds: int) -> None:
    """Compare each pair through both APIs, on a new cluster."""
    async with running(DynafsStore("dynafs", work / "dynafs")) as store:
        async with DynafsClient(store.native_urls[0]) as client:
            await gather_bounded((client.put(BUCKET, path, bytes(LOAD.size_bytes)) for path in PATHS), LOAD.connections)
            began_s = time.monotonic()
            outcome = await client.apply_spec(company(user_count))
            assert outcome.is_complete, outcome
            print(f"{user_count} users applied in {time.monotonic() - began_s:.1f} s")
        for api in ("native", "s3"):
            for pair in PAIRS:
                signers = {one: store.signer._replace(key_id=one, secret=SECRET) for one in pair}
                variants = {name: variant(store, api, one) for name, one in signers.items()}
                await compare(store, api, variants, rounds, seconds, aim=0.05)


def main() -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--users", type=int, default=10_000)
    parser.add_argument("--rounds", type=int, default=9)
    parser.add_argument("--seconds", type=int, default=3, help="for each key in a round")
    parser.add_argument("--data", type=Path, default=None)
    chosen = parser.parse_args()
    print(machine.heading())
    with tempfile.TemporaryDirectory(dir=chosen.data) as work:
        asyncio.run(measure(Path(work), chosen.users, chosen.rounds, chosen.seconds))


if __name__ == "__main__":
    main()
