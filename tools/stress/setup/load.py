"""boto3 clients that upload files and race with conditional writes. They never retry, so every failure shows."""

import itertools
import random
import threading
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from hashlib import md5
from pathlib import Path
from typing import Any

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from dynafs.sim.checks.linearizability import Operation, first_violation, is_linearizable
from tools.stress.progress import check

BUCKET, REGISTERS, CLIENTS = "files", ("register0", "register1"), 4
SIZES_BYTES = (0, 100, 4_000, 70_000, 400_000, 1_500_000)
#: Leaves the nodes of a small machine some CPU for the transfers.
PAUSE_S = 0.1


def contents(number: int) -> bytes:
    """Return the contents of the file with this number."""
    return random.Random(number).randbytes(SIZES_BYTES[number % len(SIZES_BYTES)])


class Load:
    """The clients of one cluster, and all that they have written."""

    def __init__(self, key_id: str, secret: str, ca: Path | None, stored: int) -> None:
        """stored: the number of files that the bucket has already."""
        self._session, self._ca = boto3.Session(key_id, secret, region_name="us-east-1"), ca and str(ca)
        self._files, self._numbers = list(range(stored)), itertools.count(stored)
        self._histories: dict[str, list[Operation]] = {key: [] for key in REGISTERS}
        self._failures: list[str] = []
        self._nodes: list[Any] = []

    def use(self, *urls: str) -> None:
        """Send requests to these nodes from now on."""
        config = Config(retries={"total_max_attempts": 1}, proxies={})
        self._nodes = [self._session.client("s3", endpoint_url=url, verify=self._ca, config=config) for url in urls]

    @contextmanager
    def running(self) -> Iterator[None]:
        """Send requests in the background; afterwards check that none has failed."""
        is_over = threading.Event()
        with ThreadPoolExecutor(CLIENTS) as pool:
            clients = [pool.submit(self._work, random.Random(seed), is_over) for seed in range(CLIENTS)]
            try:
                yield
            finally:
                is_over.set()
        for client in clients:
            client.result()
        check(f"no request has failed {dict(Counter(self._failures)) or ''}", not self._failures)

    def verify(self) -> None:
        """Read everything through every node in use, and check the history."""
        for s3 in self._nodes:
            wrong = [n for n in self._files if s3.get_object(Bucket=BUCKET, Key=f"f{n}")["Body"].read() != contents(n)]
            pages = s3.get_paginator("list_objects_v2").paginate(Bucket=BUCKET, Prefix="f")
            is_listed = set(pages.search("Contents[].Key")) == {f"f{number}" for number in self._files}
            check(f"{s3.meta.endpoint_url} lists and returns all {len(self._files)} files", is_listed and not wrong)
            for key in REGISTERS:
                self._read(s3, key)
        for key, history in self._histories.items():
            kinds = Counter(operation.kind for operation in history)
            violation = "" if is_linearizable(history) else first_violation(history)
            check(f"the history of {key} is linearizable: {dict(kinds)} {violation}", kinds["swap"] and not violation)

    def _work(self, rng: random.Random, is_over: threading.Event) -> None:
        while not is_over.wait(rng.uniform(0, 2 * PAUSE_S)):
            key, number = rng.choice(REGISTERS), next(self._numbers)
            try:
                if rng.random() < 0.15:
                    s3 = rng.choice(self._nodes)
                    s3.put_object(Bucket=BUCKET, Key=f"f{number}", Body=contents(number), IfNoneMatch="*")
                    self._files.append(number)
                else:
                    self._swap(rng.choice(self._nodes), key, self._read(rng.choice(self._nodes), key), str(number))
            except (BotoCoreError, ClientError) as error:
                self._failures.append(str(error))

    def _read(self, s3: Any, key: str) -> str | None:
        called = time.monotonic()
        try:
            value: str | None = s3.get_object(Bucket=BUCKET, Key=key)["Body"].read().decode()
        except s3.exceptions.NoSuchKey:
            value = None
        self._histories[key].append(Operation("read", value, called, time.monotonic()))
        return value

    def _swap(self, s3: Any, key: str, expected: str | None, value: str) -> None:
        etag = expected and md5(expected.encode(), usedforsecurity=False).hexdigest()
        condition = {"IfMatch": f'"{etag}"'} if etag else {"IfNoneMatch": "*"}
        kind, called = "swap", time.monotonic()
        try:
            s3.put_object(Bucket=BUCKET, Key=key, Body=value.encode(), **condition)
        except ClientError as error:
            if error.response["Error"]["Code"] != "PreconditionFailed":
                raise
            kind = "refusal"
        self._histories[key].append(Operation(kind, value, called, time.monotonic(), expected))
