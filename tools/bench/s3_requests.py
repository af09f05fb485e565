"""Signed requests for S3 gateways."""

import os
from collections.abc import Iterator
from datetime import UTC, datetime
from hashlib import sha256
from pathlib import Path
from typing import NamedTuple
from urllib.parse import parse_qsl

from dynafs.http.s3.signature import (
    ALGORITHM,
    DATE_FORMAT,
    EMPTY_SHA256,
    UNSIGNED,
    Scope,
    canonical_query,
    sign,
    signing_key,
)
from tools.bench.cases import MIB, Case

REGION = "us-east-1"
#: Every body begins with its name, padded to this size, so that no two are equal.
UNIQUE_SIZE_BYTES = 64
#: Requests prepared for a second of load: more than any system answers. Those of a small case, and of a large one.
SMALL_PER_S, LARGE_PER_S = 6000, 400


class Signer(NamedTuple):
    """Signs requests by version 4. is_presigned: in the URL, without the hash of the body."""

    key_id: str
    secret: str
    is_presigned: bool = False

    def sign(self, method: str, url: str, digest: str = EMPTY_SHA256) -> tuple[str, dict[str, str]]:
        """Return the URL and the header fields of a request. url: of characters that need no encoding. digest: SHA-256
        of the body, in hexadecimal."""
        base, _, parameters = url.partition("?")
        host, _, path = base.removeprefix("http://").partition("/")
        time = datetime.now(UTC).strftime(DATE_FORMAT)
        scope = Scope(time, time[:8], REGION)
        credential, signed = f"{self.key_id}/{scope}", {"host": host}
        query = parse_qsl(parameters, keep_blank_values=True)
        if self.is_presigned:
            digest = UNSIGNED
            query += [
                ("X-Amz-Algorithm", ALGORITHM), ("X-Amz-Credential", credential), ("X-Amz-Date", time),
                ("X-Amz-Expires", "3600"), ("X-Amz-SignedHeaders", "host"),
            ]  # fmt: skip
        else:
            signed |= {"x-amz-content-sha256": digest, "x-amz-date": time}
        head, names = "".join(f"{name}:{value}\n" for name, value in signed.items()), ";".join(signed)
        text = f"{method}\n/{path}\n{canonical_query(query)}\n{head}\n{names}\n{digest}"
        hashed = sha256(text.encode()).hexdigest()
        signature = sign(signing_key(self.secret, scope.date, REGION), f"{ALGORITHM}\n{time}\n{scope}\n{hashed}")
        if self.is_presigned:
            return f"{base}?{canonical_query(query)}&X-Amz-Signature={signature}", {}
        claim = f"{ALGORITHM} Credential={credential}, SignedHeaders={names}, Signature={signature}"
        return url, {"Authorization": claim, "X-Amz-Date": time, "X-Amz-Content-Sha256": digest}


def prepare_load(signer: Signer, case: Case, seconds: int, seed: str, prefix: str, folder: Path) -> None:
    """Write what `signed.lua` reads. prefix: URL of the files of this case."""
    rest = os.urandom(case.size_bytes - UNIQUE_SIZE_BYTES)
    (folder / "body").write_bytes(rest if case.method == "PUT" else b"")
    with (folder / "requests").open("w") as file:
        file.writelines(_lines(signer, case, seconds, seed, prefix, rest))


def _lines(signer: Signer, case: Case, seconds: int, seed: str, prefix: str, rest: bytes) -> Iterator[str]:
    count = case.keys or seconds * (LARGE_PER_S if case.size_bytes >= MIB else SMALL_PER_S)
    for number in range(count):
        name = f"key-{number}" if case.keys else f"{seed}-{number}"
        unique, digest = f"{name:<{UNIQUE_SIZE_BYTES}}", EMPTY_SHA256
        if case.method == "PUT" and not signer.is_presigned:
            digest = sha256(unique.encode() + rest).hexdigest()
        url, headers = signer.sign(case.method, prefix + name, digest)
        target = "/" + url.removeprefix("http://").partition("/")[2]
        yield "\t".join([target, unique, *(part for pair in headers.items() for part in pair)]) + "\n"
