"""Publishing a bucket of a mirror's site, visiting it, and following the advice of a failed pass."""

import json
import re
import shlex

from aiohttp import ClientSession, TCPConnector

from tests.support.cli.in_process import dynafs


def allow(*paths, action="s3:GetObject"):
    return {"Effect": "Allow", "Principal": "*", "Action": action, "Resource": paths}


def deny(*paths):
    """Return a Deny that spares the mirror's key."""
    condition = {"StringEquals": {"aws:PrincipalType": "Anonymous"}}
    return allow(*paths, action="s3:GetObject*") | {"Effect": "Deny", "Condition": condition}


def when(statement, operator, *values, key="aws:SourceIp"):
    return statement | {"Condition": statement.get("Condition", {}) | {operator: {key: values}}}


def named(bucket, statement):
    fields = statement.keys() & {"Resource", "NotResource"}
    return statement | {name: [f"arn:aws:s3:::{bucket}{path}" for path in statement[name]] for name in fields}


async def set_policy(store, bucket, *statements):
    text = json.dumps({"Version": "2012-10-17", "Statement": [named(bucket, one) for one in statements]})
    s3 = store.s3
    await (s3.put_bucket_policy(Bucket=bucket, Policy=text) if statements else s3.delete_bucket_policy(Bucket=bucket))


async def operate(store, *words, data=None):
    code, out, err = await dynafs(*words, url=store.server.cluster.url(), data=data)
    assert code == 0, err or out


async def opened(store, bucket, paths, address="127.0.0.1"):
    """Return the paths that a visitor from a loopback address gets."""
    found = set()
    async with ClientSession(connector=TCPConnector(local_addr=(address, 0))) as session:
        for path in paths:
            async with session.get(f"{store.url}/{bucket}/{path}") as response:
                await response.read()
                found |= {path} if response.status == 200 else set()
    return found


async def obey(store, report):
    """Run the first command in the errors of a report."""
    words = shlex.split(re.findall("`(.*?)`", " ".join(one["message"] for one in report["errors"]))[0])
    data = words[2].encode() if words[0] == "printf" else None
    await operate(store, *words[words.index("dynafs") + 1 :], data=data)
