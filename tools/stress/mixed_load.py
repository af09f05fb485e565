"""Load with every kind of write, through both APIs, in plain and in versioned buckets. No request is sent twice."""

import random
import re
from collections.abc import Awaitable, Callable, Mapping
from typing import Protocol

import aiohttp
import msgspec
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from tools.stress.upgrade_history import enable_versioning
from tools.stress.upgrade_load import Load, LoadClient, Nodes, Reply

#: Clients that write each shared file at the same time.
SHARING = 3
#: The smallest part of an S3 upload, except for its last.
PART_BYTES = 5 << 20
JSON = {"Content-Type": "application/json"}


class S3Nodes(Nodes, Protocol):
    """Nodes that offer S3."""

    def s3_url(self, name: str) -> str: ...


async def mixed_load(nodes: S3Nodes, session: aiohttp.ClientSession, seed: int, key: Credentials) -> Load:
    """Create the buckets, and return a load that is ready to run. key: for S3."""
    load, rng = Load(nodes, session, seed, clients=0), random.Random(seed)
    url = nodes.url(nodes.names[0])
    for kind in ("plain", "versioned"):
        for bucket in (f"native-{kind}", f"s3-{kind}", f"shared-{kind}"):
            await load.send("PUT", nodes.names[0], f"{url}/v1/buckets/{bucket}", b"{}", JSON)
            if kind == "versioned" and (refusal := await enable_versioning(session, url, bucket)):
                raise SystemExit(f"FAILED: {bucket} cannot be versioned: {refusal}")
        counter = Counter(load, f"shared-{kind}", rng, nodes.url)
        await counter.create()
        load.clients += [
            NativeClient(load, f"native-{kind}", rng, nodes.url),
            S3Client(load, f"s3-{kind}", rng, nodes.s3_url, key),
            *[counter] * SHARING,
            *[SharedFile(load, f"shared-{kind}", rng, nodes.url)] * SHARING,
        ]
    return load


class _Client(LoadClient):
    """A client that can send any request of its API."""

    def __init__(self, load: Load, bucket: str, rng: random.Random, url_of: Callable[[str], str]) -> None:
        super().__init__(load, bucket, rng)
        self._url_of = url_of

    async def _send(
        self, method: str, target: str, body: bytes | None = None, headers: Mapping[str, str] | None = None
    ) -> Reply:
        """Send a request through any node."""
        node = self._node()
        return await self._load.send(method, node, self._url_of(node) + target, body, headers)


class _MixedClient(_Client):
    """Also writes on a condition, copies, uploads in parts, and deletes in batches."""

    async def _step(self) -> None:
        steps: list[Callable[[], Awaitable[None]]] = [self._swap, self._copy, self._upload, self._delete_some]
        await self._rng.choice([*steps, *[super()._step] * 6])()

    async def _swap(self) -> None:
        path, new = self._target(), self._new_contents()
        condition = {"If-None-Match" if self.files.get(path) is None else "If-Match": "*"}
        self._note_write(path, new, "any node", await self._send("PUT", self._file(path), new.body(), condition))

    async def _copy(self) -> None:
        if sources := [path for path, held in self.files.items() if held is not None]:
            source, path = self._rng.choice(sources), self._target()
            if path != source:
                self._note_write(path, self.files[source], "any node", await self._send_copy(source, path))

    async def _upload(self) -> None:
        path, new = self._target(), self._new_contents()
        self._note_write(path, new, "any node", await self._send_parts(path, new.body()))

    async def _delete_some(self) -> None:
        if paths := self._rng.sample(list(self.files), min(len(self.files), 4)):
            reply, failed = await self._send_deletes(paths)
            if failed:
                self._load.failures[f"entries of a batch delete: {failed}"] += 1
                reply = Reply(503, b"", failed, is_unknown=True)
            for path in paths:
                self._note_write(path, None, "any node", reply)

    def _file(self, path: str) -> str:
        raise NotImplementedError

    async def _send_copy(self, source: str, path: str) -> Reply:
        raise NotImplementedError

    async def _send_parts(self, path: str, body: bytes) -> Reply:
        """Return the reply to the completion, or to the first request that fails."""
        raise NotImplementedError

    async def _send_deletes(self, paths: list[str]) -> tuple[Reply, str]:
        """Return the reply, and the errors of its entries."""
        raise NotImplementedError


class NativeClient(_MixedClient):
    """Uses the native API."""

    def _file(self, path: str) -> str:
        return f"/v1/files/{self._bucket}/{path}"

    async def _post(self, target: str, **fields: object) -> Reply:
        return await self._send("POST", target, msgspec.json.encode(fields), JSON)

    async def _send_copy(self, source: str, path: str) -> Reply:
        bucket = self._bucket
        return await self._post("/v1/copies", from_bucket=bucket, from_path=source, to_bucket=bucket, to_path=path)

    async def _send_parts(self, path: str, body: bytes) -> Reply:
        reply = await self._post("/v1/uploads", bucket=self._bucket, path=path)
        if reply.code:
            return reply
        upload = f"/v1/uploads/{msgspec.json.decode(reply.body)['id']}"
        for number, part in enumerate((body[: len(body) // 2], body[len(body) // 2 :]), 1):
            if (reply := await self._send("PUT", f"{upload}/parts/{number}", part)).code:
                return reply
        return await self._send("POST", f"{upload}/complete")

    async def _send_deletes(self, paths: list[str]) -> tuple[Reply, str]:
        reply = await self._post(f"/v1/deletes/{self._bucket}", files=[{"path": path} for path in paths])
        entries = [] if reply.code else msgspec.json.decode(reply.body)["files"]
        return reply, " ".join(str(one["error"]) for one in entries if one["status"] not in (204, 404))


class S3Client(_MixedClient):
    """Uses the S3 API."""

    def __init__(
        self, load: Load, bucket: str, rng: random.Random, url_of: Callable[[str], str], key: Credentials
    ) -> None:
        super().__init__(load, bucket, rng, url_of)
        self._signer = S3SigV4Auth(key, "s3", "us-east-1")

    async def _send(
        self,
        method: str,
        target: str,
        body: bytes | None = None,
        headers: Mapping[str, str] | None = None,
        node: str = "",
    ) -> Reply:
        node = node or self._node()
        request = AWSRequest(method, self._url_of(node) + target, dict(headers or {}), body)
        self._signer.add_auth(request)
        return await self._load.send(method, node, request.url, body, dict(request.headers))

    def _file(self, path: str) -> str:
        return f"/{self._bucket}/{path}"

    async def _request(self, method: str, node: str, path: str, body: bytes | None = None) -> Reply:
        return await self._send(method, self._file(path), body, node=node)

    async def _request_listing(self, node: str) -> Reply:
        return await self._send("GET", f"/{self._bucket}?list-type=2", node=node)

    def _paths(self, listing: bytes) -> set[str]:
        return set(_texts("Key", listing))

    async def _send_copy(self, source: str, path: str) -> Reply:
        return _late_error(await self._send("PUT", self._file(path), headers={"x-amz-copy-source": self._file(source)}))

    async def _send_parts(self, path: str, body: bytes) -> Reply:
        reply = await self._send("POST", f"{self._file(path)}?uploads")
        if reply.code:
            return reply
        upload = f"{self._file(path)}?uploadId={_texts('UploadId', reply.body)[0]}"
        parts = ""
        for number, start in enumerate(range(0, len(body) or 1, PART_BYTES), 1):
            reply = await self._send("PUT", f"{upload}&partNumber={number}", body[start : start + PART_BYTES])
            if reply.code:
                return reply
            parts += f"<Part><PartNumber>{number}</PartNumber><ETag>{reply.etag}</ETag></Part>"
        completion = f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>"
        return _late_error(await self._send("POST", upload, completion.encode()))

    async def _send_deletes(self, paths: list[str]) -> tuple[Reply, str]:
        objects = "".join(f"<Object><Key>{path}</Key></Object>" for path in paths)
        reply = await self._send("POST", f"/{self._bucket}?delete", f"<Delete>{objects}</Delete>".encode())
        return reply, " ".join(_texts("Message", reply.body))


class SharedFile(_Client):
    """Several workers overwrite and read one file at once. Every read returns what one of them has sent."""

    _sent_count = 0

    async def _step(self) -> None:
        self._sent_count += 1
        reply = await self._request("PUT", self._node(), "file", b"%d" % self._sent_count)
        self._check(reply.status == 201 or reply.has_failed, f"PUT {self._bucket}/file: {reply}")
        await self.verify(self._node())

    async def verify(self, node: str) -> None:
        """Read the file."""
        reply = await self._request("GET", node, "file")
        is_right = reply.status == 200 and 0 < int(reply.body) <= self._sent_count
        self._check(is_right or reply.has_failed, f"GET {self._bucket}/file at {node}: {reply}")


class Counter(_Client):
    """Several workers increment a number by its ETag. It ends as the number of acknowledged writes."""

    _acknowledged_count = _unknown_count = 0

    async def create(self) -> None:
        """Start at 0."""
        await self._request("PUT", self._node(), "counter", b"0")

    async def _step(self) -> None:
        read = await self._request("GET", self._node(), "counter")
        if read.has_failed:
            return
        target, body = f"/v1/files/{self._bucket}/counter", b"%d" % (int(read.body) + 1)
        reply = await self._send("PUT", target, body, {"If-Match": read.etag})
        self._acknowledged_count += reply.status == 201
        self._unknown_count += reply.status not in (201, 412)
        self._check(reply.status in (201, 412) or reply.has_failed, f"PUT {self._bucket}/counter: {reply}")

    async def verify(self, node: str) -> None:
        """Read the number."""
        reply, count = await self._request("GET", node, "counter"), self._acknowledged_count
        is_right = reply.status == 200 and count <= int(reply.body) <= count + self._unknown_count
        self._check(is_right, f"{self._bucket}/counter at {node} is not {count}: {reply}")


def _texts(element: str, document: bytes) -> list[str]:
    return re.findall(f"<{element}>(.*?)</{element}>", document.decode())


def _late_error(reply: Reply) -> Reply:
    """S3 reports the failure of a slow request in a response with status 200. As a 4xx, it counts as wrong."""
    return Reply(400, b"", reply.body.decode(), is_unknown=True) if b"<Error>" in reply.body else reply
