"""The steps that write, change and delete objects. A path is `BUCKET/KEY`; for a place, see `Source.version`."""

import hashlib
import io
import random
import tarfile
from base64 import b64encode
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import NamedTuple
from urllib.parse import quote
from xml.sax.saxutils import escape

from awscrt import checksums

from tools.stress.migration.seeded.caller import Fields
from tools.stress.migration.seeded.source import Source

CHECKSUMS: dict[str, Callable[[bytes], bytes]] = {
    "CRC32": lambda data: checksums.crc32(data).to_bytes(4),
    "CRC32C": lambda data: checksums.crc32c(data).to_bytes(4),
    "CRC64NVME": lambda data: checksums.crc64nvme(data).to_bytes(8),
    "SHA1": lambda data: hashlib.sha1(data, usedforsecurity=False).digest(),
    "SHA256": lambda data: hashlib.sha256(data).digest(),
}
_BYPASS = {"x-amz-bypass-governance-retention": "true"}


class Body(NamedTuple):
    """Contents, which compress well if the seed is even."""

    size_bytes: int
    seed: int

    @property
    def data(self) -> bytes:
        """The bytes."""
        rng = random.Random(self.seed)
        if self.seed % 2:
            return rng.randbytes(self.size_bytes)
        lines = [rng.randbytes(50).hex().encode() for _ in range(40)]
        return b"\n".join(rng.choices(lines, k=self.size_bytes // 100 + 1))[: self.size_bytes]


def _checksum(algorithm: str, data: bytes) -> dict[str, str]:
    return {f"x-amz-checksum-{algorithm.lower()}": b64encode(CHECKSUMS[algorithm](data)).decode()} if algorithm else {}


def tagging(tags: Fields) -> bytes:
    """Return S3's document for some tags."""
    listed = "".join(f"<Tag><Key>{name}</Key><Value>{value}</Value></Tag>" for name, value in tags.items())
    return f"<Tagging><TagSet>{listed}</TagSet></Tagging>".encode()


@dataclass(frozen=True)
class Put:
    """PutObject."""

    path: str
    body: Body
    headers: Fields
    algorithm: str = ""

    def run(self, minio: Source) -> None:
        data = self.body.data
        minio.send("PUT", self.path, {}, {**self.headers, **_checksum(self.algorithm, data)}, data)


@dataclass(frozen=True)
class PutInParts:
    """A multipart upload. parts: by their numbers; a path in place of a body is copied."""

    path: str
    parts: dict[int, Body | str]
    headers: Fields
    algorithm: str = ""
    is_full_object: bool = False
    is_completed: bool = True

    def run(self, minio: Source) -> None:
        kind = {"x-amz-checksum-type": "FULL_OBJECT"} if self.is_full_object else {}
        algorithm = {"x-amz-checksum-algorithm": self.algorithm} if self.algorithm else {}
        begun = minio.send("POST", self.path, {"uploads": ""}, {**self.headers, **algorithm, **kind})
        if not begun.is_ok:
            return
        upload = {"uploadId": begun.document().findtext("UploadId", "")}
        listed = "".join(self._send_part(minio, upload, number) for number in self.parts)
        if self.is_completed:
            document = f"<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>"
            minio.send("POST", self.path, upload, kind, document.encode())

    def _send_part(self, minio: Source, upload: Fields, number: int) -> str:
        query = {**upload, "partNumber": str(number)}
        part = self.parts[number]
        if isinstance(part, str):
            response = minio.send("PUT", self.path, query, {"x-amz-copy-source": quote(part)})
            fields = f"<ETag>{response.document().findtext('ETag') if response.is_ok else ''}</ETag>"
        else:
            checksum = _checksum(self.algorithm, part.data)
            fields = f"<ETag>{minio.send('PUT', self.path, query, checksum, part.data).headers.get('etag')}</ETag>"
            fields += "".join(
                f"<Checksum{self.algorithm}>{one}</Checksum{self.algorithm}>" for one in checksum.values()
            )
        return f"<Part><PartNumber>{number}</PartNumber>{fields}</Part>"


@dataclass(frozen=True)
class Copy:
    """CopyObject, possibly onto itself. headers: they replace the source's, unless they are None."""

    path: str
    origin: str
    place: int | None
    headers: Fields | None

    def run(self, minio: Source) -> None:
        version = "".join(f"?versionId={one}" for one in minio.version(self.origin, self.place).values())
        replaced = {} if self.headers is None else {**self.headers, "x-amz-metadata-directive": "REPLACE"}
        if "x-amz-tagging" in replaced:
            replaced["x-amz-tagging-directive"] = "REPLACE"
        minio.send("PUT", self.path, {}, {"x-amz-copy-source": quote(self.origin) + version, **replaced})


@dataclass(frozen=True)
class Delete:
    """DeleteObject."""

    path: str
    place: int | None
    bypasses_governance: bool = False

    def run(self, minio: Source) -> None:
        bypass = _BYPASS if self.bypasses_governance else {}
        minio.send("DELETE", self.path, minio.version(self.path, self.place), bypass)


@dataclass(frozen=True)
class DeleteMany:
    """DeleteObjects."""

    bucket: str
    keys: list[str]

    def run(self, minio: Source) -> None:
        listed = "".join(f"<Object><Key>{escape(key)}</Key></Object>" for key in self.keys)
        minio.send("POST", self.bucket, {"delete": ""}, {}, f"<Delete>{listed}</Delete>".encode())


@dataclass(frozen=True)
class Unpack:
    """Has MinIO extract a tar file. The objects get the date of its files."""

    bucket: str
    files: dict[str, Body]
    date_s: int

    def run(self, minio: Source) -> None:
        archive = io.BytesIO()
        with tarfile.open(fileobj=archive, mode="w") as tar:
            for key, body in self.files.items():
                entry = tarfile.TarInfo(key)
                entry.size = body.size_bytes
                entry.mtime = self.date_s
                tar.addfile(entry, io.BytesIO(body.data))
                minio.names.add((self.bucket, key, ""))
        extract = {"x-amz-meta-snowball-auto-extract": "true"}
        minio.send("PUT", f"{self.bucket}/archive.tar", {}, extract, archive.getvalue())


@dataclass(frozen=True)
class Tag:
    """Replaces or deletes the tags of a version."""

    path: str
    place: int | None
    tags: Fields

    def run(self, minio: Source) -> None:
        query = {"tagging": "", **minio.version(self.path, self.place)}
        if self.tags:
            minio.send("PUT", self.path, query, {}, tagging(self.tags))
        else:
            minio.send("DELETE", self.path, query)


@dataclass(frozen=True)
class Retain:
    """Sets the retention of a version, or without a mode removes it."""

    path: str
    place: int | None
    mode: str
    time_s: int

    def run(self, minio: Source) -> None:
        until = datetime.now(UTC) + timedelta(seconds=self.time_s)
        fields = f"<Mode>{self.mode}</Mode><RetainUntilDate>{until:%Y-%m-%dT%H:%M:%SZ}</RetainUntilDate>"
        document = f"<Retention>{fields if self.mode else ''}</Retention>"
        query = {"retention": "", **minio.version(self.path, self.place)}
        minio.send("PUT", self.path, query, _BYPASS, document.encode())


@dataclass(frozen=True)
class Hold:
    """Sets the legal hold of a version."""

    path: str
    place: int | None
    status: str

    def run(self, minio: Source) -> None:
        query = {"legal-hold": "", **minio.version(self.path, self.place)}
        minio.send("PUT", self.path, query, {}, f"<LegalHold><Status>{self.status}</Status></LegalHold>".encode())
