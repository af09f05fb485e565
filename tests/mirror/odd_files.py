"""Random files at the limits of each way to write one, and these ways. Requests are sent byte for byte."""

import json
import re
from base64 import b64encode
from collections.abc import Awaitable, Callable
from itertools import chain, product
from pathlib import Path
from random import Random
from string import ascii_lowercase, digits
from tempfile import TemporaryDirectory
from typing import NamedTuple
from urllib.parse import quote, urlencode

from dynafs.core.files.version import HEADER_FIELDS
from tests.support.cli.in_process import dynafs
from tests.support.raw_http import ask
from tests.support.s3.raw_requests import Raw, signed

ASCII = "".join(map(chr, range(0x20, 0x7F)))
#: Several scripts, spaces, format characters, and what XML cannot hold. "à" and "…" end in bytes that are spaces in
#: Latin-1.
UNICODE = "éàßЖع中😀𠀀…\u0301\xa0\u202f\u3000\xad\u200d\u202e\ufeff\ufffd\ufffe\uffff\U0010ffff"
#: What only S3 takes in metadata.
S3_ONLY = "\t\x85\x9f\u2028\u2029"
CONTROLS = "".join(map(chr, range(1, 0x20))) + "\x7f"
NAME_CHARACTERS = ascii_lowercase + digits + "!#$%&'*+.^_`|~-"
PATHS = (
    ".", "..", "../up", "a/./b", "a/../b", "/", "//", "/a", "a", "a/", "a/b", "a//b", " ", " a ", "+", "%2F", "%", "#",
    "?a=b", "a\\b", "<&>'\"", "&#x1;", "\r", "a\r\nb", CONTROLS, UNICODE, "é", "e\u0301", "x" * 1024, "\x01" * 1024,
    "😀" * 256, "/" * 1024,
)  # fmt: skip


def text(rng: Random, size_bytes: int, *alphabets: str) -> str:
    """Return text of exactly this size in UTF-8, without white space at its ends."""
    alphabet = rng.choice([*alphabets, "".join(alphabets), alphabets[-1] + " " * 20])
    cut = "".join(rng.choices(alphabet, k=size_bytes)).encode()[:size_bytes].decode(errors="ignore").strip()
    return cut + "x" * (size_bytes - len(cut.encode()))


def up_to(rng: Random, limit: int) -> int:
    return rng.choice([0, min(limit, 20), rng.randint(0, limit), limit])


def random_path(rng: Random) -> str:
    return text(rng, up_to(rng, 1024) or 1, "./", ASCII, CONTROLS, S3_ONLY, UNICODE)


def random_tags(rng: Random, *, is_full: bool) -> dict[str, str]:
    def label(count):
        return "".join(rng.choices("𠀀" if is_full else "aZ0 _.:/=+-@é中𠀀", k=count if is_full else up_to(rng, count)))

    return {f"{number}{label(127)}": label(256) for number in range(10 if is_full else rng.randint(1, 10))}


class File(NamedTuple):
    """What is written. fields: the content headers, with the type."""

    body: bytes
    fields: dict[str, str]
    metadata: dict[str, str]
    tags: dict[str, str]

    def headers(self, prefix: str) -> dict[str, str]:
        return self.fields | {prefix + name: value for name, value in self.metadata.items()}

    def s3_headers(self) -> dict[str, str]:
        return self.headers("x-amz-meta-") | ({"x-amz-tagging": urlencode(self.tags)} if self.tags else {})

    def json(self) -> dict:
        return {"content_type": self.fields["Content-Type"], "metadata": self.metadata}


class Bucket(NamedTuple):
    site: object
    name: str

    @property
    def url(self) -> str:
        return self.site.server.cluster.url()

    def at(self, path: str) -> str:
        return f"{self.name}/{quote(path, safe='')}"

    async def native(self, method, target, headers=None, body=None):
        body = json.dumps(body).encode() if isinstance(body, dict) else body
        port = self.site.server.cluster.http_ports["n1"]
        return _accepted(await ask(port, method, f"/v1/{target}", *(headers or {}).items(), body=body))

    async def s3(self, method, path, query="", headers=None, body=b""):
        return _accepted(await signed("v4", method, f"/{self.at(path)}{query}", headers, body).send(self.site.url))


def _accepted(answer):
    assert answer.status < 300, answer.body
    return answer


def _form(*parts: tuple[dict[str, str], bytes]) -> tuple[dict[str, str], bytes]:
    heads = ["".join(f"{name}: {value}\r\n" for name, value in headers.items()) for headers, _ in parts]
    body = b"".join(
        f"--cut\r\n{head}\r\n".encode() + part[1] + b"\r\n" for head, part in zip(heads, parts, strict=True)
    )
    return {"Content-Type": "multipart/form-data; boundary=cut"}, body + b"--cut--\r\n"


async def by_put(bucket, path, file):
    await bucket.native("PUT", f"files/{bucket.at(path)}", file.headers("X-Meta-"), file.body)


async def by_form(bucket, path, file):
    disposition = {"Content-Disposition": f"form-data; name=file; filename*=UTF-8''{quote(path, safe='')}"}
    await bucket.native("POST", f"files/{bucket.name}/", *_form((file.headers("X-Meta-") | disposition, file.body)))


async def by_upload(bucket, path, file):
    begun = await bucket.native("POST", "uploads", body={"bucket": bucket.name, "path": path, **file.json()})
    upload = f"uploads/{json.loads(begun.body)['id']}"
    for number, part in enumerate([file.body[:1000], file.body[1000:]] if file.body[1000:] else [file.body], 1):
        await bucket.native("PUT", f"{upload}/parts/{number}", body=part)
    await bucket.native("POST", f"{upload}/complete", body=b"")


async def by_copy(bucket, path, file):
    """The copy has the most of everything: the headers that S3 takes, and the metadata that JSON takes."""
    await by_s3_put(bucket, "source", file._replace(fields=file.fields | {"Content-Type": "a/b"}, metadata={}))
    names = {"from_bucket": bucket.name, "from_path": "source", "to_bucket": bucket.name, "to_path": path}
    await bucket.native("POST", "copies", body=names | file.json())


async def by_command(bucket, path, file):
    with TemporaryDirectory() as folder:
        (local := Path(folder, "file")).write_bytes(file.body)
        code, _, errors = await dynafs("put", local, f"{bucket.name}/{path}", url=bucket.url)
    assert code == 0, errors


async def by_s3_put(bucket, path, file):
    await bucket.s3("PUT", path, "", file.s3_headers(), file.body)


async def by_s3_copy(bucket, path, file):
    await bucket.s3("PUT", "source", body=file.body)
    replace = {f"x-amz-{what}-directive": "REPLACE" for what in ("metadata", "tagging")}
    await bucket.s3("PUT", path, "", file.s3_headers() | replace | {"x-amz-copy-source": bucket.at("source")})


async def by_s3_multipart(bucket, path, file):
    begun = await bucket.s3("POST", path, "?uploads", file.s3_headers())
    upload = "?uploadId=" + re.search("<UploadId>(.*)</UploadId>", begun.body.decode())[1]
    etag = (await bucket.s3("PUT", path, f"{upload}&partNumber=1", body=file.body)).value("ETag")
    part = f"<Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part>"
    await bucket.s3("POST", path, upload, body=f"<CompleteMultipartUpload>{part}</CompleteMultipartUpload>".encode())


async def by_s3_form(bucket, path, file):
    fields = file.headers("x-amz-meta-")
    conditions = [["starts-with", f"${name}", ""] for name in fields]
    form = await bucket.site.s3.generate_presigned_post(bucket.name, "${filename}", fields, conditions)
    values = {name: value.encode() for name, value in (form["fields"] | {"key": path}).items()} | {"file": file.body}
    headers, body = _form(*(({"Content-Disposition": f'form-data; name="{name}"'}, values[name]) for name in values))
    _accepted(await Raw.of("POST", form["url"], headers.items(), body).send(bucket.site.url))


async def put_tags(bucket, path, tags):
    pairs = "".join(f"<Tag><Key>{key}</Key><Value>{value}</Value></Tag>" for key, value in tags.items())
    await bucket.s3("PUT", path, "?tagging", body=f"<Tagging><TagSet>{pairs}</TagSet></Tagging>".encode())


class Way(NamedTuple):
    """A way to write, and the most that it takes. padded: the headers that can have spaces at their ends."""

    write: Callable[[Bucket, str, File], Awaitable[None]]
    metadata_bytes: int = 0
    names: int = 0
    #: of the content headers but the type
    fields: dict[str, int] = {}  # noqa: RUF012
    is_s3: bool = False
    name_characters: str = NAME_CHARACTERS
    padded: str = ""
    paths: str = ".*"

    def takes(self, path: str) -> bool:
        return re.fullmatch(self.paths, path, re.DOTALL) is not None

    def random_file(self, rng: Random, *, is_full: bool) -> File:
        """is_full: with the most metadata, names and header bytes."""
        body = rng.randbytes(rng.choice([0, 0, 1, 3000, 70_000]))
        if not self.names:
            return File(body, {}, {}, {})
        size = (lambda limit: limit) if is_full else (lambda limit: up_to(rng, limit))
        fields = {
            name: text(rng, size_bytes, ASCII, "\t,", UNICODE)
            for name, limit in (self.fields | {"Content-Type": 256}).items()
            if (size_bytes := size(limit) or name == "Content-Type")
        }
        shared = sum(len(name) + len(value.encode()) for name, value in fields.items() if name != "Content-Type")
        room_bytes = self.metadata_bytes - (shared if self.write in (by_put, by_form) else 0)
        metadata = self._metadata(
            rng, size(room_bytes), self.names if is_full else up_to(rng, min(self.names, 120)) or 1
        )
        for values, prefix in ((fields, ""), (metadata, "x-amz-meta-")):
            for name, value in values.items():
                if re.fullmatch(self.padded, prefix + name) and value[:2].isascii() and rng.random() < 0.3:
                    values[name] = f" {value[2:]} "[: len(value)]
        tags = {"a b": "+=/é", "empty": ""} if self.write in (by_s3_put, by_s3_copy, by_s3_multipart) else {}
        return File(body, fields, metadata, tags if rng.random() < 0.5 else {})

    def _metadata(self, rng: Random, size_bytes: int, count: int) -> dict[str, str]:
        found = {}
        if not self.is_s3 and size_bytes > 100:
            # S3 would decode the first and obey the second.
            odd = [
                {},
                {"word": f"=?UTF-8?B?{b64encode(UNICODE[:9].encode()).decode()}?="},
                {"snowball-auto-extract": "1"},
            ]
            found = rng.choice(odd)
        left_bytes = size_bytes - sum(len(name + value) for name, value in found.items())
        names, short = [], chain(self.name_characters, map("".join, product(self.name_characters, repeat=2)))
        for name in rng.sample([*short][: max(count, 60)], count - len(found) or 1):
            if len(name) <= left_bytes:
                names.append(name)
                left_bytes -= len(name)
        if len(names) == 1 and self.write is not by_s3_form and rng.random() < 0.3:
            return found | {names[0] + "n" * left_bytes: ""}
        alphabets = (ASCII, S3_ONLY, UNICODE) if self.is_s3 else (ASCII, UNICODE)
        for number, name in enumerate(names):
            found[name] = text(rng, (left_bytes + number) // len(names), *alphabets)
        return found


_SMALL = dict.fromkeys(sorted(HEADER_FIELDS), 300)
#: One header can have 16 KiB, and all of a request 32 KiB.
_LARGE = _SMALL | {"Content-Disposition": 16_300, "Cache-Control": 8000}
_NO_SLASH_AT_ENDS = "[^/](.*[^/])?"
WAYS = (
    Way(by_put, 4096, 110, _SMALL),
    Way(by_form, 4096, 30, _SMALL | {"Content-Disposition": 0}, name_characters="abcxyz019_-", paths=_NO_SLASH_AT_ENDS),
    Way(by_upload, 4096, 2073, padded="Content-Type"),
    Way(by_copy, 4096, 2073, _LARGE | {"Cache-Control": 14_000}, padded="Content-Type"),
    Way(by_command, paths=_NO_SLASH_AT_ENDS),
    Way(by_s3_put, 2048, 100, _LARGE | {"Cache-Control": 5000}, is_s3=True),
    Way(by_s3_copy, 2048, 100, _SMALL, is_s3=True),
    Way(by_s3_multipart, 2048, 100, _SMALL, is_s3=True),
    Way(by_s3_form, 2048, 85, _SMALL, is_s3=True, padded=".*"),
    Way(by_s3_form, 100, 1, {"Content-Disposition": 16_400}, is_s3=True, padded=".*"),
)
