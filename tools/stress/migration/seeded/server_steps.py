"""The steps that concern buckets, users, drives and MinIO's process."""

import json
import shutil
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass

from tools.stress.migration.seeded.caller import Caller, Fields
from tools.stress.migration.seeded.object_steps import Body
from tools.stress.migration.seeded.source import Pool, Source
from tools.stress.migration.source import ROOT_PASSWORD, ROOT_USER

JOB_S_MAX = 60
#: So that the versions of a bucket stay on one page.
OVERWRITES_MAX = 12


def _wait_until(is_done: Callable[[], bool], job: str) -> None:
    deadline_s = time.monotonic() + JOB_S_MAX
    while not is_done():
        if time.monotonic() > deadline_s:
            raise TimeoutError(f"MinIO has not finished {job} in {JOB_S_MAX} s")
        time.sleep(0.2)


@dataclass(frozen=True)
class MakeBucket:
    """CreateBucket."""

    bucket: str
    has_lock: bool = False

    def run(self, minio: Source) -> None:
        minio.send("PUT", self.bucket, {}, {"x-amz-bucket-object-lock-enabled": "true"} if self.has_lock else {})


@dataclass(frozen=True)
class DropBucket:
    """Deletes a bucket with all that it has."""

    bucket: str

    def run(self, minio: Source) -> None:
        minio.send("DELETE", self.bucket, {}, {"x-minio-force-delete": "true"})


@dataclass(frozen=True)
class Configure:
    """Puts a subresource of a bucket, such as `versioning`, or without a document deletes it."""

    bucket: str
    setting: str
    document: str

    def run(self, minio: Source) -> None:
        minio.send("PUT" if self.document else "DELETE", self.bucket, {self.setting: ""}, {}, self.document.encode())


@dataclass(frozen=True)
class Admin:
    """A command of `mc admin`; see `Source.mc`."""

    words: str
    document: str = ""

    def run(self, minio: Source) -> None:
        minio.mc("admin", *self.words.split(), document=self.document)


@dataclass(frozen=True)
class AddCaller:
    """Adds a user, or with a parent a service account, which may have a policy of its own.

    A user that exists gets the new secret.
    """

    name: str
    parent: str = ""
    policy: str = ""
    secret: str = "secret"

    def run(self, minio: Source) -> None:
        secret = minio.secrets[self.name] = f"{self.secret}-of-{self.name}"
        if not self.parent:
            minio.mc("admin", "user", "add", "source", self.name, secret)
            return
        options = ["--access-key", self.name, "--secret-key", secret, *(["--policy", "document"] * bool(self.policy))]
        minio.mc("admin", "user", "svcacct", "add", "source", self.parent, *options, document=self.policy)


@dataclass(frozen=True)
class Replicate:
    """Has `mc batch` pull one bucket into another. kind: what MinIO takes the remote for, `s3` or `minio`."""

    bucket: str
    origin: str
    kind: str
    metadata_filter: Fields

    def run(self, minio: Source) -> None:
        remote = {"endpoint": minio.root.url, "credentials": {"accessKey": ROOT_USER, "secretKey": ROOT_PASSWORD}}
        wanted = [{"key": name, "value": value} for name, value in self.metadata_filter.items()]
        job = {
            "apiVersion": "v1",
            "source": {"type": self.kind, "bucket": self.origin, **remote},
            "target": {"type": "minio", "bucket": self.bucket},
            "flags": {"filter": {"metadata": wanted}, "retry": {"attempts": 1, "delay": "10ms"}},
        }
        minio.mc("batch", "start", "source", "document", document=json.dumps({"replicate": job}))
        minio.names |= {(self.bucket, key, "") for bucket, key, _ in minio.names if bucket == self.origin}
        _wait_until(lambda: self._is_done(minio), "a batch job")

    def _is_done(self, minio: Source) -> bool:
        # The oldest MinIO forgets a finished job. A failed one has no known status there, and stays.
        jobs = json.loads(minio.mc("batch", "list", "source")).get("jobs") or []
        return all(job.get("status") != "in-progress" for job in jobs)


@dataclass(frozen=True)
class Overwrites:
    """Clients that overwrite some objects. time_s: after which they are likely to be in the middle of that."""

    paths: list[str]
    body: Body
    time_s: float

    @contextmanager
    def running(self, minio: Source, pause_s: float = 0) -> Iterator[None]:
        """Let them write during the block."""
        url = minio.root.url
        with ThreadPoolExecutor(len(self.paths)) as threads:
            for path in self.paths:
                threads.submit(self._overwrite, Caller(url, ROOT_USER, ROOT_PASSWORD), path, pause_s)
                bucket, _, key = path.partition("/")
                minio.names.add((bucket, key, ""))
            yield

    def _overwrite(self, caller: Caller, path: str, pause_s: float) -> None:
        for number in range(OVERWRITES_MAX):
            data = self.body._replace(seed=self.body.seed + number).data
            if not caller.send("PUT", path, body=data).is_ok:
                break
            time.sleep(pause_s)
        caller.close()


@dataclass(frozen=True)
class Kill:
    """Kills MinIO while clients overwrite some objects."""

    overwrites: Overwrites

    def run(self, minio: Source) -> None:
        with self.overwrites.running(minio):
            time.sleep(self.overwrites.time_s)
            minio.kill()


@dataclass(frozen=True)
class DriveFails:
    """Puts a drive aside, so that it misses the writes until `DriveReturns`."""

    drive: str

    def run(self, minio: Source) -> None:
        minio.stop()
        (minio.volume / self.drive).rename(minio.work / self.drive)
        # MinIO would format and heal an empty or missing folder.
        (minio.volume / self.drive).touch()


@dataclass(frozen=True)
class DriveReturns:
    """Puts a failed drive back as it was."""

    drive: str

    def run(self, minio: Source) -> None:
        minio.stop()
        (minio.volume / self.drive).unlink()
        (minio.work / self.drive).rename(minio.volume / self.drive)


@dataclass(frozen=True)
class ReplaceDrive:
    """Replaces a drive by an empty one, which MinIO begins to heal if the history goes on."""

    drive: str

    def run(self, minio: Source) -> None:
        minio.stop()
        shutil.rmtree(minio.volume / self.drive)
        (minio.volume / self.drive).mkdir()


@dataclass(frozen=True)
class AddPool:
    """Restarts MinIO with a further pool."""

    pool: Pool

    def run(self, minio: Source) -> None:
        minio.stop()
        minio.pools.append(self.pool)
        minio.send("GET", "")


@dataclass(frozen=True)
class Decommission:
    """Drains the first pool, and takes it away. If MinIO fails to drain it, it stays."""

    def run(self, minio: Source) -> None:
        word = minio.pools[0].word(minio.volume)
        minio.mc("admin", "decommission", "start", "source", word)

        def state() -> dict[str, object]:
            status = json.loads(minio.mc("admin", "decommission", "status", "source", word))
            return status.get("decommissionInfo") or {"failed": True}

        _wait_until(lambda: any(map(state().get, ("complete", "failed"))), "a decommission")
        if state().get("complete"):
            minio.stop()
            for drive in minio.pools.pop(0).drives:
                shutil.rmtree(minio.volume / drive)
            minio.send("GET", "")


#: The steps after which the import would have to be given other drives, or would find others.
DriveStep = DriveFails | DriveReturns | ReplaceDrive | AddPool | Decommission
