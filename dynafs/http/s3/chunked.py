"""The framing aws-chunked: a body in chunks, each with its size, perhaps signed, and checksums behind the last one.

    10000;chunk-signature=HEX CRLF data CRLF ... 0;chunk-signature=HEX CRLF trailers CRLF

Pure: bytes go in as they arrive, contents come out. What is read of a chunk is passed on before its signature is
checked; the upload fails if a later check does.
"""

import re
from collections.abc import Iterator
from hashlib import sha256
from hmac import compare_digest

from dynafs.core.access.signature_v4 import ALGORITHM, Scope, sign
from dynafs.errors import BodyIncomplete
from dynafs.http.s3.errors import S3Error, SignatureRefused
from dynafs.http.s3.signature import EMPTY_SHA256

#: Of the line before a chunk, and of all trailers together.
LINE_SIZE_BYTES_MAX = 1024
TRAILERS_SIZE_BYTES_MAX = 4096
_HEAD = re.compile(rb"([0-9A-Fa-f]{1,12})(?:;chunk-signature=([0-9a-f]{64}))?")
_TRAILER_SIGNATURE = "x-amz-trailer-signature"


class ChunkSigner:
    """Checks signatures of chunks. Each covers the one before; the first covers that of the request."""

    def __init__(self, key: bytes, scope: Scope, seed: str) -> None:
        """Begin the chain of chunk signatures.

        seed: the signature of the request, on which that of the first chunk depends.
        """
        self._key = key
        self._scope = scope
        self._before = seed
        self._hash = sha256()

    def update(self, data: memoryview) -> None:
        """Add data of the current chunk."""
        self._hash.update(data)

    def end_chunk(self, signature: str) -> None:
        """Raise SignatureRefused unless this is the signature of the data since the last chunk."""
        digest = self._hash.hexdigest()
        self._hash = sha256()
        self._check(f"{ALGORITHM}-PAYLOAD", f"{EMPTY_SHA256}\n{digest}", signature)

    def check_trailers(self, trailers: dict[str, str], signature: str) -> None:
        """Raise SignatureRefused unless this is the signature of the trailers."""
        text = "".join(f"{name}:{value}\n" for name, value in trailers.items())
        self._check(f"{ALGORITHM}-TRAILER", sha256(text.encode()).hexdigest(), signature)

    def _check(self, kind: str, digests: str, signature: str) -> None:
        right = sign(self._key, f"{kind}\n{self._scope.time}\n{self._scope}\n{self._before}\n{digests}")
        if not compare_digest(right.encode(), signature.encode("utf-8", "replace")):
            raise SignatureRefused("SignatureDoesNotMatch", "a chunk of the body has a wrong signature")
        self._before = right


class ChunkedDecoder:
    """Decodes one body."""

    def __init__(self, signer: ChunkSigner | None) -> None:
        """Prepare to decode a body from its first chunk.

        signer: verifies the chunks' signatures, or is None if they are not signed.
        """
        self._signer = signer
        #: the unfinished line, or the trailers so far
        self._line = bytearray()
        self._left_bytes = 0
        self._signature = ""
        #: what comes next: a chunk's "head", its "data", the "end" of its data, or "trailers"
        self._state = "head"

    def feed(self, data: bytes) -> Iterator[memoryview]:
        """Yield the contents in the next bytes of the body. Raises S3Error, SignatureRefused, BodyIncomplete."""
        position = 0
        while position < len(data):
            if self._state == "data":
                piece = memoryview(data)[position : position + self._left_bytes]
                position += len(piece)
                yield self._take(piece)
                continue
            stop = data.find(b"\n", position) + 1
            self._line += data[position : stop or len(data)]
            position = stop or len(data)
            if len(self._line) > (TRAILERS_SIZE_BYTES_MAX if self._state == "trailers" else LINE_SIZE_BYTES_MAX):
                raise BodyIncomplete("aws-chunked: a line is too long")
            if stop:
                self._end_line()

    def _take(self, piece: memoryview) -> memoryview:
        self._left_bytes -= len(piece)
        if self._signer is not None:
            self._signer.update(piece)
        if not self._left_bytes:
            self._state = "end"
        return piece

    def _end_line(self) -> None:
        if self._state == "trailers":
            # An empty line does not end them: minio-go sends one before the signature of the trailers.
            return
        line = bytes(self._line).rstrip(b"\r\n")
        self._line.clear()
        if self._state == "head":
            self._begin_chunk(line)
        elif self._state == "end" and not line:
            if self._signer is not None:
                self._signer.end_chunk(self._signature)
            self._state = "head"
        else:
            raise BodyIncomplete("aws-chunked: data follows the end of a chunk")

    def _begin_chunk(self, line: bytes) -> None:
        match = _HEAD.fullmatch(line)
        if match is None or (self._signer is not None and match[2] is None):
            raise BodyIncomplete("aws-chunked: a chunk begins with its size in hexadecimal, and its signature")
        self._left_bytes = int(match[1], 16)
        self._signature = (match[2] or b"").decode()
        if self._left_bytes:
            self._state = "data"
            return
        self._state = "trailers"
        if self._signer is not None:
            self._signer.end_chunk(self._signature)

    def finish(self, *, needs_signature: bool = False) -> dict[str, str]:
        """Return the trailers, with their names in lower case.

        needs_signature: whether the trailers must be signed.
        Raises BodyIncomplete if the last chunk is missing. Also raises S3Error, SignatureRefused.
        """
        if self._state != "trailers":
            raise BodyIncomplete("aws-chunked: the body ends before its last chunk")
        found: dict[str, str] = {}
        for line in self._line.decode("utf-8", "replace").split("\n"):
            name, colon, value = line.partition(":")
            if colon:
                found[name.strip().lower()] = value.strip()
            elif name.strip():
                raise S3Error("MalformedTrailerError", "a trailer has the form NAME:VALUE")
        signature = found.pop(_TRAILER_SIGNATURE, "")
        if self._signer is not None and needs_signature:
            self._signer.check_trailers(found, signature)
        return found
