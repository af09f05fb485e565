#!/usr/bin/env python3
"""What temporary credentials cost a 4 KiB GET, on three real nodes. Needs wrk.

The same files are read in turns with a key and with a session of it, whose policy confines it to a folder as an Iceberg
catalog's would. S3 requests are presigned, and native ones have a bearer token.

tools/dev bench sessions [--rounds 9] [--seconds 3]
"""

import argparse
import asyncio
import json
import tempfile
from contextlib import closing
from pathlib import Path

import botocore.session

from dynafs.client import DynafsClient
from dynafs.cluster.jobs.tasks import gather_bounded
from tools.bench import machine
from tools.bench.peers.stores import DynafsStore, running
from tools.bench.policies import LOAD, PATHS, Variant, compare, urls_of
from tools.bench.s3_requests import BUCKET, REGION, Signer

ARN = f"arn:aws:s3:::{BUCKET}"
POLICY = json.dumps(
    {
        "Version": "2012-10-17",
        "Statement": [
            {
                "Effect": "Allow",
                "Action": ["s3:GetObject", "s3:PutObject", "s3:DeleteObject"],
                "Resource": f"{ARN}/files/*",
            },
            {
                "Effect": "Allow",
                "Action": "s3:ListBucket",
                "Resource": ARN,
                "Condition": {"StringLike": {"s3:prefix": "files/*"}},
            },
            {"Effect": "Allow", "Action": "s3:GetBucketLocation", "Resource": ARN},
        ],
    }
)


def assume_role(url: str, key: Signer) -> Signer:
    """Return a session of a key."""
    sts = botocore.session.Session().create_client(
        "sts", REGION, endpoint_url=url, aws_access_key_id=key.key_id, aws_secret_access_key=key.secret
    )
    with closing(sts):
        found = sts.assume_role(RoleArn="arn:aws:iam:::role/bench", RoleSessionName="bench", Policy=POLICY)
    issued = found["Credentials"]
    return Signer(issued["AccessKeyId"], issued["SecretAccessKey"], key.is_presigned, issued["SessionToken"])


def variant(store: DynafsStore, api: str, signer: Signer) -> Variant:
    """Return the requests of one credential."""
    if api == "s3":
        return LOAD, [[signer.sign("GET", f"{url}/{BUCKET}/{path}")[0] for path in PATHS] for url in store.urls]
    token = ".".join(filter(None, (signer.key_id, signer.secret, signer.session_token)))
    return LOAD._replace(headers=(f"Authorization: Bearer {token}",)), urls_of(store, api, BUCKET)


async def measure(work: Path, rounds: int, seconds: int) -> None:
    """Compare the credentials through both APIs, on a new cluster."""
    async with running(DynafsStore("dynafs", work / "dynafs")) as store:
        async with DynafsClient(store.native_urls[0]) as client:
            await gather_bounded((client.put(BUCKET, path, bytes(LOAD.size_bytes)) for path in PATHS), LOAD.connections)
        signers = {"key": store.signer, "session": assume_role(store.urls[0], store.signer)}
        for api in ("native", "s3"):
            await compare(
                store, api, {name: variant(store, api, one) for name, one in signers.items()}, rounds, seconds
            )


def main() -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=9)
    parser.add_argument("--seconds", type=int, default=3, help="for each credential in a round")
    parser.add_argument("--data", type=Path, default=None)
    chosen = parser.parse_args()
    print(machine.heading())
    with tempfile.TemporaryDirectory(dir=chosen.data) as work:
        asyncio.run(measure(Path(work), chosen.rounds, chosen.seconds))


if __name__ == "__main__":
    main()
