"""A user of boto3 who never retries, and knows what each key and version must read as."""

import asyncio
import random
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Any

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from tools.stress.client import contents
from tools.stress.dead_disk.sites import Site
from tools.stress.progress import check

PLAIN, VERSIONED = "plain", "versioned"
#: In the record, one whole chunk, one coded chunk, and two chunks.
SIZES_BYTES = {100: 8, 100_000: 4, 700_001: 3, 4_600_003: 0.5}
KEYS, PAUSE_S = 30, 0.3
MISSING = ("NoSuchKey", "NoSuchVersion", "NoSuchBucket")
#: The seed of the contents and their size, None for what is deleted.
Held = tuple[int, int] | None


def s3_client(url: str, key_id: str, secret: str) -> Any:
    """Return a client that sends each request once."""
    config = Config(retries={"total_max_attempts": 1}, read_timeout=40, proxies={})
    return boto3.client(
        "s3", "us-east-1", endpoint_url=url, aws_access_key_id=key_id, aws_secret_access_key=secret, config=config
    )


def error_of(call: Callable[..., object], **arguments: object) -> str:
    """Send a request; return the code of its error, empty if it succeeds."""
    try:
        call(**arguments)
    except ClientError as error:
        return str(error.response["Error"]["Code"])
    return ""


class Files:
    """Methods without `async` block, and raise the errors of boto3."""

    def __init__(self, site: Site) -> None:
        self._site, self.rng = site, random.Random(site.stage.seed)
        self._clients: dict[str, Any] = {}
        #: {(bucket, key, version id or empty): what it reads as}, without those that a failed request may have changed
        self.held: dict[tuple[str, str, str], Held] = {}
        self._unsure: set[tuple[str, str]] = set()

    @property
    def s3(self) -> Any:
        """A client of any node."""
        url = self.rng.choice(self._site.s3_urls)
        if url not in self._clients:
            self._clients[url] = s3_client(url, "stress", self._site.secret)
        return self._clients[url]

    def fill(self, count: int) -> None:
        """Create both buckets, with so many writes in each."""
        for bucket in (PLAIN, VERSIONED):
            self.s3.create_bucket(Bucket=bucket)
        self.s3.put_bucket_versioning(Bucket=VERSIONED, VersioningConfiguration={"Status": "Enabled"})
        for number in range(count):
            for bucket in (PLAIN, VERSIONED):
                self.put(bucket, f"f{number % KEYS}", self._size_bytes())

    def put(self, bucket: str, key: str, size_bytes: int) -> str:
        """Write new contents; return the id of their version."""
        new = self.rng.randrange(2**32), size_bytes
        self.held.pop((bucket, key, ""), None)
        version: str = self.s3.put_object(Bucket=bucket, Key=key, Body=contents(*new)).get("VersionId", "")
        self.held[bucket, key, version] = new
        if (bucket, key) not in self._unsure:
            self.held[bucket, key, ""] = new
        return version

    def delete(self, bucket: str, key: str, version: str = "") -> None:
        """Delete a key, or one version."""
        for one in (version, ""):
            self.held.pop((bucket, key, one), None)
        self.s3.delete_object(Bucket=bucket, Key=key, **({"VersionId": version} if version else {}))
        if version or (bucket, key) not in self._unsure:
            self.held[bucket, key, version] = None

    def _size_bytes(self) -> int:
        return self.rng.choices(list(SIZES_BYTES), list(SIZES_BYTES.values()))[0]

    def _is_right(self, bucket: str, key: str, version: str) -> bool:
        held = self.held[bucket, key, version]
        try:
            reply = self.s3.get_object(Bucket=bucket, Key=key, **({"VersionId": version} if version else {}))
        except ClientError as error:
            if error.response["Error"]["Code"] not in MISSING:
                raise
            return held is None
        return bool(reply["Body"].read() == (held and contents(*held)))

    def _step(self, failures: list[str]) -> None:
        bucket, key, luck = self.rng.choice((PLAIN, VERSIONED)), f"f{self.rng.randrange(KEYS)}", self.rng.random()
        versions = [one[2] for one, held in self.held.items() if one[:2] == (bucket, key) and one[2] and held]
        try:
            if luck < 0.5:
                self.put(bucket, key, self._size_bytes())
            elif luck < 0.8:
                self.delete(bucket, key, self.rng.choice(["", *versions]))
        except (BotoCoreError, ClientError) as error:
            self._unsure.add((bucket, key))
            failures.append(f"{bucket}/{key}: {error}")
        target = self.rng.choice([one for one in self.held if one[1].startswith("f")])
        try:
            if not self._is_right(*target):
                raise SystemExit(f"FAILED: {target} does not read as {self.held[target]}")
        except (BotoCoreError, ClientError) as error:
            failures.append(f"{target}: {error}")

    @asynccontextmanager
    async def load(self, what: str, failures_max: int = 0) -> AsyncIterator[None]:
        """Write, delete and read while a block runs."""
        failures, steps, is_running = list[str](), 0, True

        async def work() -> None:
            nonlocal steps
            while is_running:
                await asyncio.to_thread(self._step, failures)
                steps += 1
                await asyncio.sleep(PAUSE_S)

        working = asyncio.create_task(work())
        try:
            yield
        finally:
            is_running = False
            await working
        check(f"{what}: {len(failures)} failures in {steps} steps {failures[:5] or ''}", len(failures) <= failures_max)

    def _wrong(self) -> list[object]:
        wrong: list[object] = [one for one in self.held if not self._is_right(*one)]
        for bucket in (PLAIN, VERSIONED):
            pages = list(self.s3.get_paginator("list_object_versions").paginate(Bucket=bucket))
            rows = [row for page in pages for row in page.get("Versions", [])]
            listed = {(bucket, row["Key"], row["VersionId"]) for row in rows}
            listed |= {(bucket, row["Key"], "") for row in rows if row["IsLatest"]}
            known = {one: held for one, held in self.held.items() if one[0] == bucket}
            wrong += [("listing", one) for one, held in known.items() if (one in listed) != bool(held)]
        return wrong

    async def verify(self, when: str) -> None:
        """Read and list everything."""
        wrong, deleted = await asyncio.to_thread(self._wrong), sum(held is None for held in self.held.values())
        text = f"{len(self.held) - deleted} keys and versions read back, {deleted} deleted ones do not"
        check(f"{when}: {text} {wrong[:10] or ''}", not wrong)
