"""S3 clients whose files are large enough to be erasure-coded. No request is sent twice."""

import asyncio
import random
from collections.abc import Callable, Iterator
from pathlib import Path

from botocore.credentials import Credentials

from dynafs.admin.export.target import VERSIONS_FOLDER
from dynafs.core.ring.fragments import CODED_SIZE_BYTES_MIN
from tools.stress.mixed_load import PART_BYTES, S3Client
from tools.stress.upgrade_load import Contents, Load, Reply

#: {size: weight}: in the record, the smallest coded chunk, uneven quarters, and two parts. None has a smaller chunk.
SIZES_BYTES = {100: 3, CODED_SIZE_BYTES_MIN: 3, 1_700_001: 3, PART_BYTES + 600_003: 1}
#: Between two steps of a client. It bounds the data that is read back again and again.
PAUSE_S = 0.15
LOCKS = {
    "legal-hold": b"<LegalHold><Status>ON</Status></LegalHold>",
    "retention": b"<Retention><Mode>COMPLIANCE</Mode><RetainUntilDate>2099-01-01T00:00:00Z</RetainUntilDate>"
    b"</Retention>",
}


class LargeFiles(S3Client):
    """Also reads ranges."""

    async def create_bucket(self) -> Reply:
        """Create this client's bucket."""
        return await self._send("PUT", f"/{self._bucket}")

    def _new_contents(self) -> Contents:
        (size_bytes,) = self._rng.choices(list(SIZES_BYTES), list(SIZES_BYTES.values()))
        return Contents(self._rng.randrange(2**32), size_bytes)

    async def _step(self) -> None:
        await super()._step()
        if readable := self._readable():
            await self._get_range(*self._rng.choice(readable))
        await asyncio.sleep(PAUSE_S)

    def _readable(self) -> list[tuple[str, Contents]]:
        """Return the targets of GET requests, with their contents."""
        return [(self._file(path), held) for path, held in self.files.items() if held is not None]

    async def _get_range(self, target: str, held: Contents) -> None:
        first, last = sorted(self._rng.randrange(held.size_bytes) for _ in range(2))
        reply = await self._send("GET", target, headers={"Range": f"bytes={first}-{last}"})
        is_right = (reply.status, reply.body) == (206, held.body()[first : last + 1])
        self._check(is_right or reply.has_failed, f"GET {target}, bytes {first}-{last}: {reply.status} {reply.code}")

    def missing_in(self, export: Path) -> Iterator[str]:
        """Yield the files that `storage export` has not recovered."""
        for path, held in self.files.items():
            file = export / self._bucket / path
            if (file.read_bytes() if file.exists() else None) != (held and held.body()):
                yield self._file(path)


class SmallFiles(LargeFiles):
    """Each file is one chunk that is too small to be coded."""

    def _new_contents(self) -> Contents:
        return Contents(self._rng.randrange(2**32), CODED_SIZE_BYTES_MIN // 2)


class LockedVersions(LargeFiles):
    """Writes to a bucket with Object Lock, remembers every version, and locks some."""

    def __init__(
        self, load: Load, bucket: str, rng: random.Random, url_of: Callable[[str], str], key: Credentials
    ) -> None:
        super().__init__(load, bucket, rng, url_of, key)
        #: {target of a request for a version: its path and contents}
        self.versions: dict[str, tuple[str, Contents]] = {}
        self._etags: dict[str, str] = {}
        self._locked: set[str] = set()

    async def create_bucket(self) -> Reply:
        """Create this client's bucket."""
        return await self._send("PUT", f"/{self._bucket}", headers={"x-amz-bucket-object-lock-enabled": "true"})

    def _note_write(self, path: str, new: Contents | None, node: str, reply: Reply) -> None:
        super()._note_write(path, new, node, reply)
        if new is not None and reply.status == 200:
            self.versions[f"{self._file(path)}?versionId={reply.version_id}"] = path, new

    async def _delete(self, path: str, node: str) -> None:
        """Add a delete marker."""
        reply = await self._request("DELETE", node, path)
        if reply.status == 204:
            self.files[path] = None
        else:
            self._fail("DELETE", path, node, reply)

    def _readable(self) -> list[tuple[str, Contents]]:
        return [(target, held) for target, (_, held) in self.versions.items()]

    async def _step(self) -> None:
        await super()._step()
        if len(self._locked) < len(self.versions) / 5:
            target, (kind, document) = self._rng.choice(list(self.versions)), self._rng.choice(list(LOCKS.items()))
            reply = await self._send("PUT", f"{target}&{kind}", document)
            self._check(reply.status == 200 or reply.has_failed, f"PUT {target}&{kind}: {reply}")
            if reply.status == 200:
                self._locked.add(target)

    async def verify(self, node: str) -> None:
        """Also try to delete each locked version, and read every version through any node."""
        await super().verify(node)
        for target in sorted(self._locked):
            reply = await self._send("DELETE", target)
            self._check(reply.status == 403, f"DELETE {target}, which is locked: {reply}")
        for target, held in self._readable():
            reply = await self._send("GET", target)
            is_right = reply.body == held.body() and reply.etag == self._etags.setdefault(target, reply.etag)
            self._check(is_right, f"GET {target}: {reply.status} {reply.code}, ETag {reply.etag}")

    def missing_in(self, export: Path) -> Iterator[str]:
        """Yield the files and versions that `storage export` has not recovered."""
        yield from super().missing_in(export)
        for target, (path, held) in self.versions.items():
            files = [export / self._bucket / path, *(export / VERSIONS_FOLDER / self._bucket / path).glob("*")]
            alike = (file for file in files if file.exists() and file.stat().st_size == held.size_bytes)
            if held.body() not in map(Path.read_bytes, alike):
                yield target
