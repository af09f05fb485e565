#!/usr/bin/env python3
"""Send a large folder, cut it off in the middle, let it go on, and compare every byte.

    tools/dev stress transfers [--files 5000] [--size-mib 2048] [--by put,page] [--path DIR]

put: `dynafs put -r`; the command and the node that it talks to are killed. page: the folder is dropped on the console:
the node is killed, and the page loaded again. Needs seven times the size on the disk, and Chromium for the page.
"""

import argparse
import asyncio
import os
import random
import sys
import tempfile
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from pathlib import Path

from playwright.async_api import Page, expect

from dynafs.api.files import ListedFile
from dynafs.client import DynafsClient
from tests.support.browser import drop_files, find_chromium, open_chromium
from tests.support.processes import ProcessCluster
from tools.stress.progress import print_step
from tools.stress.stage import until
from tools.stress.status_watch import WatchedCluster

MIB = 1 << 20
#: Large files, which are sent in parts, and their share of all bytes.
LARGE_FILES, LARGE_SHARE = 8, 0.4
FILES_PER_FOLDER = 200
#: Share of the files that are stored when the transfer is cut off.
CUT_SHARE = 0.4
READERS = 8
STORED_S_MAX = 3600.0


def make_folder(folder: Path, files: int, size_bytes: int) -> None:
    """Write files of random bytes and sizes, some of them large."""
    rng = random.Random(1)
    weights = [rng.expovariate(1) for _ in range(files - LARGE_FILES)]
    small_bytes, large_bytes = size_bytes * (1 - LARGE_SHARE), int(size_bytes * LARGE_SHARE / LARGE_FILES)
    sizes = [int(one / sum(weights) * small_bytes) for one in weights] + [large_bytes] * LARGE_FILES
    for number, size in enumerate(sizes):
        path = folder / f"part {number // FILES_PER_FOLDER}" / f"{number}.bin"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(rng.randbytes(size))


class Check:
    """One cluster, and the folder that goes there."""

    def __init__(self, cluster: ProcessCluster, folder: Path) -> None:
        self.cluster, self.folder = cluster, folder
        self.files = {str(path.relative_to(folder)): path for path in folder.rglob("*") if path.is_file()}

    @asynccontextmanager
    async def client(self) -> AsyncIterator[DynafsClient]:
        """Yield a client of a node that is not killed."""
        async with DynafsClient(self.cluster.url("n2"), is_ring_aware=False) as client:
            yield client

    async def stored(self, bucket: str) -> int:
        """Return how many files a bucket has."""
        async with self.client() as client:
            async for one in client.described_buckets():
                if one.bucket == bucket:
                    return one.files or 0
        return 0

    async def wait_for(self, bucket: str, count: int) -> None:
        """Wait until a bucket has so many files."""
        await until(lambda: self._has(bucket, count), STORED_S_MAX, f"{count} files in {bucket}")

    async def _has(self, bucket: str, count: int) -> bool:
        return await self.stored(bucket) >= count

    async def compare(self, bucket: str) -> None:
        """Read every file and compare it. Raises SystemExit."""
        async with self.client() as client:
            found = {one.path: one async for one in client.list(bucket) if isinstance(one, ListedFile)}
            prefix = f"{self.folder.name}/"
            if {path.removeprefix(prefix) for path in found} != self.files.keys():
                raise SystemExit(f"FAILED: {len(found)} files are stored, not {len(self.files)}, or under other names")
            paths = iter(found)

            async def read() -> None:
                for path in paths:
                    if await client.get(bucket, path) != self.files[path.removeprefix(prefix)].read_bytes():
                        raise SystemExit(f"FAILED: {path} has other contents")

            await asyncio.gather(*(read() for _ in range(READERS)))

    async def by_put(self, bucket: str) -> None:
        """Send the folder with the command."""
        command = [sys.executable, "-m", "dynafs", "put", "-r", str(self.folder), f"{bucket}/"]
        environment = {**os.environ, "DYNAFS_URL": self.cluster.url("n1")}
        process = await asyncio.create_subprocess_exec(*command, env=environment)
        try:
            await self.wait_for(bucket, int(CUT_SHARE * len(self.files)))
        finally:
            process.kill()
            await process.wait()
        await self.restart_node(bucket)
        process = await asyncio.create_subprocess_exec(*command, env=environment)
        if await process.wait():
            raise SystemExit("FAILED: the second `dynafs put -r`")

    async def by_page(self, bucket: str) -> None:
        """Drop the folder on the console."""
        program = find_chromium()
        if program is None:
            raise SystemExit("there is no Chromium on this machine; install Debian's package chromium")
        async with self.client() as client, open_chromium(program) as browser:
            await client.make_bucket(bucket)
            page = await browser.new_page(base_url=self.cluster.url("n1"))
            page.on("dialog", lambda one: one.accept())
            await self.drop(page, bucket)
            await self.wait_for(bucket, int(CUT_SHARE * len(self.files)))
            await self.restart_node(bucket)
            await self.drop(page, bucket)
            await page.get_by_label("Skip them").check()
            await page.get_by_role("dialog").get_by_role("button", name="Upload").click()
            await self.wait_for(bucket, len(self.files))
            await expect(page.locator(".tray")).to_be_empty()

    async def drop(self, page: Page, bucket: str) -> None:
        """Load the page of a bucket, and drop the folder on it."""
        await page.goto(f"/ui/files/{bucket}/")
        await expect(page.locator(".grid")).to_be_visible()
        await drop_files(page, self.folder)

    async def restart_node(self, bucket: str) -> None:
        """Kill the node that the sender talks to, and start it again."""
        await self.cluster.kill("n1")
        print_step(f"cut off with {await self.stored(bucket)} of {len(self.files)} files")
        await self.cluster.start("n1")


async def run(path: Path, files: int, size_mib: int, ways: list[str]) -> None:
    """Run the check in a directory."""
    folder = path / "holiday"
    make_folder(folder, files, size_mib * MIB)
    print_step(f"{files} files, {size_mib} MiB")
    cluster = WatchedCluster(path / "cluster")
    try:
        await cluster.start()
        check = Check(cluster, folder)
        senders: dict[str, Callable[[str], Awaitable[None]]] = {"put": check.by_put, "page": check.by_page}
        for way in ways:
            began_s = time.monotonic()
            await senders[way](way)
            took_s = time.monotonic() - began_s
            print_step(f"{way}: stored after {took_s:.0f} s, with the break; {size_mib / took_s:.0f} MiB/s")
            await check.compare(way)
            print_step(f"{way}: every file is identical")
    finally:
        await cluster.stop()


def main() -> None:
    """Parse the options, and run."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--files", type=int, default=5000)
    parser.add_argument("--size-mib", type=int, default=2048)
    parser.add_argument("--by", default="put,page")
    parser.add_argument("--path", type=Path, help="where the files go; default: the directory for temporary files")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="dynafs-transfers-", dir=arguments.path) as path:
        asyncio.run(run(Path(path), arguments.files, arguments.size_mib, arguments.by.split(",")))


if __name__ == "__main__":
    main()
