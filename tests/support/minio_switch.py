"""A switch from the real MinIO as its operator runs it, on a few small objects."""

import os
import subprocess
from contextlib import AbstractContextManager
from pathlib import Path

from minio import MinioAdmin
from minio.credentials import StaticProvider

from tests.support.minio_volumes import minio_program
from tests.support.ports import free_port
from tools.stress.migration.servers import DYNAFS, NODES_MAX, ROOT, Server, dynafs_on, minio_on
from tools.stress.migration.source import ROOT_PASSWORD, ROOT_USER

OBJECTS = {"docs/a.txt": b"first", "docs/deep/b.txt": b"second", "photos/c.jpg": bytes(200_000)}


class Switch:
    """MinIO's drives in a folder, and a store that is in them or beside them."""

    def __init__(self, work: Path, drive_count: int = 1, *, is_in_place: bool = False) -> None:
        self.work = work
        self.drives = [work / f"drive{number}" for number in range(drive_count)]
        self.data = self.drives[0] if is_in_place else work / "store"
        self._target = [] if is_in_place else ["--to", self.data]

    def minio(self, *, is_visible: bool = True) -> AbstractContextManager[Server]:
        """Under another name, dynafs cannot see its process, as if it ran in another container."""
        program = self.work / ("minio" if is_visible else "unseen")
        program.unlink(missing_ok=True)
        program.symlink_to(minio_program())
        return minio_on(str(program), self.work, *map(str, self.drives))

    def dynafs(self, *, is_awaited: bool = True, **variables: str) -> AbstractContextManager[Server]:
        directories = [self.data] if self._target else self.drives
        return dynafs_on(self.work, *map(str, directories), is_awaited=is_awaited, **variables)

    def run_import(self) -> tuple[int, str]:
        return self.command("minio", "import", *self.drives, *self._target)

    def command(self, *words: object) -> tuple[int, str]:
        """Return the exit code, and the output in one line."""
        ports = {"NODE": free_port(NODES_MAX, also=range(100, 100 + NODES_MAX)), "HTTP": free_port(NODES_MAX + 1)}
        addresses = {f"DYNAFS_{name}_LISTEN": f"127.0.0.1:{port}" for name, port in ports.items()}
        environment = {"PATH": os.environ["PATH"], "HOME": str(self.work), **ROOT, **addresses}
        done = subprocess.run([*DYNAFS, *map(str, words)], env=environment, capture_output=True, text=True, check=False)
        return done.returncode, " ".join((done.stdout + done.stderr).split())


def admin_of(minio):
    credentials = StaticProvider(ROOT_USER, ROOT_PASSWORD)
    return MinioAdmin(endpoint=minio.url.removeprefix("http://"), credentials=credentials, secure=False)


def put(server: Server, objects: dict[str, bytes]) -> None:
    """Store objects by `BUCKET/KEY`, and create the buckets that are missing."""
    present = {one["Name"] for one in server.s3.list_buckets()["Buckets"]}
    for bucket in {path.partition("/")[0] for path in objects} - present:
        server.s3.create_bucket(Bucket=bucket)
    for path, body in objects.items():
        bucket, _, key = path.partition("/")
        server.s3.put_object(Bucket=bucket, Key=key, Body=body)


def objects_of(server: Server) -> dict[str, bytes]:
    s3 = server.s3
    return {
        f"{bucket}/{one['Key']}": s3.get_object(Bucket=bucket, Key=one["Key"])["Body"].read()
        for bucket in (one["Name"] for one in s3.list_buckets()["Buckets"])
        for one in s3.list_objects_v2(Bucket=bucket).get("Contents", ())
    }
