"""Let a key that may write overwrite and delete all files while a node is killed, then restore them with one command.

    tools/dev stress undo [--files 10000] [--seed S] [--keep DIR]

A third of the files are older than the bucket's versioning, and one in twenty has several chunks. During the restore,
the node that the command was pointed at is killed, too. Contents, ETags, headers, metadata and tags are compared.
"""

import argparse
import asyncio
import json
import os
import random
import secrets
import sys
import time
from collections.abc import Awaitable, Callable, Iterable
from contextlib import closing
from functools import partial
from pathlib import Path

import boto3

from dynafs.api.buckets import NewBucket
from dynafs.api.files import ListedFile
from dynafs.api.keys import MadeKey
from dynafs.api.times import iso_time
from dynafs.client import DynafsClient
from dynafs.client.requests.retries import delete_with_retries, for_each, may_pass, with_retries
from dynafs.client.versions import now_ms
from dynafs.errors import DynafsError, OutcomeUnknown, ServerRefused
from tests.support.processes import QUICK_HEALING, ProcessCluster
from tools.checkout import ROOT
from tools.stress.progress import check, print_step
from tools.stress.status_watch import WatchedCluster
from tools.stress.workplace import workplace

BUCKET, AT_ONCE, TAGGED_EVERY = "work", 32, 25


def path_of(number: int) -> str:
    """Return the path of a file."""
    return f"folder {number % 17}/größe-{number}"


def is_temporary(error: DynafsError) -> bool:
    """Return whether a killed node explains an error."""
    return may_pass(error) or (isinstance(error, ServerRefused) and error.remote_code == OutcomeUnknown.code)


async def for_all(numbers: Iterable[int], action: Callable[[int], Awaitable[object]]) -> None:
    """Run an action for each file, with retries."""
    await for_each(numbers, lambda number: with_retries(partial(action, number), is_temporary), AT_ONCE)


class Drill:
    """The steps that the key takes. Its client talks to n3, which is never killed."""

    def __init__(self, cluster: ProcessCluster, key: MadeKey, count: int, seed: int) -> None:
        self._cluster, self._count, self._seed, self._token = cluster, count, seed, f"{key.key.id}.{key.secret}"
        self.client = DynafsClient(cluster.url("n3"), self._token)
        session = boto3.Session(key.key.id, key.secret, region_name="us-east-1")
        self.s3 = session.client("s3", endpoint_url=cluster.s3_url("n3"))

    def _contents(self, number: int) -> bytes:
        rng = random.Random(self._seed + number)
        return rng.randbytes(rng.randrange(4096) if number % 20 else 200_000)

    async def store(self, number: int) -> None:
        """Write a file's original version."""
        await self.client.put(
            BUCKET,
            path_of(number),
            self._contents(number),
            content_type=f"application/x-{number}",
            metadata={"number": str(number)},
            headers={"Cache-Control": f"max-age={number}"},
        )
        if number % TAGGED_EVERY == 0:
            await asyncio.to_thread(
                self.s3.put_object_tagging, Bucket=BUCKET, Key=path_of(number), Tagging={"TagSet": _tags(number)}
            )

    async def damage(self, number: int) -> None:
        """Overwrite a file; delete every second one, and leave some new ones."""
        if number == self._count // 3 and "n2" in self._cluster.processes:
            await self._cluster.kill("n2")
            print_step("killed n2")
        await self.client.put(BUCKET, path_of(number), b"damaged")
        if number % 2:
            await delete_with_retries(partial(self.client.delete, BUCKET, path_of(number)), is_temporary)
        if number % 100 == 0:
            await self.client.put(BUCKET, f"{path_of(number)}.new", b"added")

    async def purge_refusal(self) -> str:
        """Try to remove an original version; return the error code."""
        try:
            await self.client.purge(BUCKET, path_of(0), "null")
        except ServerRefused as error:
            return error.remote_code
        return ""

    async def restore(self, at: str) -> None:
        """Run the command against n1, and kill that node as soon as the first file is back."""
        command = await asyncio.create_subprocess_exec(
            sys.executable,
            "-m",
            "dynafs",
            "restore",
            BUCKET,
            "--at",
            at,
            "--json",
            "--url",
            self._cluster.url("n1"),
            stdout=asyncio.subprocess.PIPE,
            env=os.environ | {"DYNAFS_TOKEN": self._token},
            cwd=ROOT,
        )
        ended, began_s = asyncio.create_task(command.communicate()), time.monotonic()
        while not ended.done() and await self.client.get(BUCKET, path_of(0)) == b"damaged":  # noqa: ASYNC110
            await asyncio.sleep(0.02)
        await self._cluster.kill("n1")
        print_step("killed n1")
        output, _ = await ended
        check(f"one restore succeeded, in {time.monotonic() - began_s:.1f} s", command.returncode == 0)
        print_step(str(json.loads(output)["counts"]))

    async def listing(self) -> list[tuple[object, ...]]:
        """Return what a restore has to bring back of each file, besides contents and tags."""
        return [
            (one.path, one.size_bytes, one.etag, one.content_type, one.metadata, one.headers)
            async for one in self.client.list(BUCKET)
            if isinstance(one, ListedFile)
        ]

    async def differing(self) -> list[str]:
        """Return the paths whose contents or tags are not the original ones."""
        found = []

        async def compare(number: int) -> None:
            path = path_of(number)
            if await self.client.get(BUCKET, path) != self._contents(number):
                found.append(path)
            elif number % TAGGED_EVERY == 0:
                tagging = await asyncio.to_thread(self.s3.get_object_tagging, Bucket=BUCKET, Key=path)
                if tagging["TagSet"] != _tags(number):
                    found.append(path)

        await for_all(range(self._count), compare)
        return found


def _tags(number: int) -> list[dict[str, str]]:
    return [{"Key": "number", "Value": str(number)}]


async def damage_and_restore(cluster: ProcessCluster, operator: DynafsClient, count: int, seed: int) -> None:
    """Run the drill on a running cluster."""
    await operator.make_bucket(BUCKET, NewBucket(chunk_size_bytes=64 << 10))
    drill = Drill(cluster, await operator.make_key("writer", grants={BUCKET: ("read", "write")}), count, seed)
    async with drill.client:
        with closing(drill.s3):
            await for_all(range(count // 3), drill.store)
            await operator.set_versioning(BUCKET, "enabled", keep_days=30)
            await for_all(range(count // 3, count), drill.store)
            then, before = iso_time(now_ms()), await drill.listing()
            check(f"stored {count} files", len(before) == count)
            await for_all(range(count), drill.damage)
            check("all are overwritten or deleted", not any(metadata for *_, metadata, _ in await drill.listing()))
            check("the key cannot remove a version", await drill.purge_refusal() == "forbidden")
            await cluster.start("n2")
            await drill.restore(then)
            check("names, ETags, types, headers and metadata are back", await drill.listing() == before)
            differing = await drill.differing()
            check(f"every byte and tag is back; differing: {differing[:10]}", not differing)


async def run(path: Path, count: int, seed: int) -> None:
    """Run the drill on three new nodes."""
    cluster, token = WatchedCluster(path, 3, has_s3=True, healing=dict(QUICK_HEALING)), secrets.token_hex(16)
    cluster.environment = {name: {"DYNAFS_HTTP_TOKEN": token} for name in cluster.names}
    try:
        await cluster.start()
        async with DynafsClient(cluster.url("n3"), token) as operator:
            await damage_and_restore(cluster, operator, count, seed)
    finally:
        await cluster.stop()


def main() -> None:
    """Parse the arguments, and run in a directory of its own."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--files", type=int, default=10_000)
    parser.add_argument("--seed", type=int, default=secrets.randbits(32))
    parser.add_argument("--keep", type=Path, help="leave data and logs in this directory")
    chosen = parser.parse_args()
    if chosen.files < 100:
        parser.error("--files: use at least 100, so that the kills hit requests in flight")
    print_step(f"seed {chosen.seed}")
    with workplace("undo", chosen.keep) as path:
        asyncio.run(run(path, chosen.files, chosen.seed))


if __name__ == "__main__":
    main()
