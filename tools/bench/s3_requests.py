"""Signed requests for S3 gateways."""

from collections.abc import Mapping
from datetime import UTC, datetime
from hashlib import sha256
from typing import NamedTuple
from urllib.parse import parse_qsl

from dynafs.core.access.signature_v4 import ALGORITHM, DATE_FORMAT, UNSIGNED, Scope, canonical_query, sign, signing_key
from dynafs.http.s3.signature import EMPTY_SHA256

REGION, BUCKET = "us-east-1", "bench"


class Signer(NamedTuple):
    """Signs requests by version 4. is_presigned: in the URL, without the hash of the body."""

    key_id: str
    secret: str
    is_presigned: bool = False
    session_token: str = ""

    def sign(
        self, method: str, url: str, digest: str = EMPTY_SHA256, fields: Mapping[str, str] | None = None
    ) -> tuple[str, dict[str, str]]:
        """Return the URL and the header fields of a request. url: of characters that need no encoding. digest: SHA-256
        of the body, in hexadecimal. fields: further header fields to sign, in lower case; the caller sends them."""
        base, _, parameters = url.partition("?")
        host, _, path = base.partition("://")[2].partition("/")
        time = datetime.now(UTC).strftime(DATE_FORMAT)
        scope = Scope(time, time[:8], REGION)
        credential, signed = f"{self.key_id}/{scope}", {"host": host, **(fields or {})}
        query = parse_qsl(parameters, keep_blank_values=True)
        token = {"X-Amz-Security-Token": self.session_token} if self.session_token else {}
        if self.is_presigned:
            digest = UNSIGNED
            query += [
                ("X-Amz-Algorithm", ALGORITHM),
                ("X-Amz-Credential", credential),
                ("X-Amz-Date", time),
                ("X-Amz-Expires", "3600"),
                ("X-Amz-SignedHeaders", ";".join(sorted(signed))),
            ]
            query += token.items()
        else:
            signed |= {"x-amz-content-sha256": digest, "x-amz-date": time}
            signed |= {name.lower(): value for name, value in token.items()}
        signed = dict(sorted(signed.items()))
        head, names = "".join(f"{name}:{value}\n" for name, value in signed.items()), ";".join(signed)
        text = f"{method}\n/{path}\n{canonical_query(query)}\n{head}\n{names}\n{digest}"
        hashed = sha256(text.encode()).hexdigest()
        signature = sign(signing_key(self.secret, scope.date, REGION), f"{ALGORITHM}\n{time}\n{scope}\n{hashed}")
        if self.is_presigned:
            return f"{base}?{canonical_query(query)}&X-Amz-Signature={signature}", {}
        claim = f"{ALGORITHM} Credential={credential}, SignedHeaders={names}, Signature={signature}"
        return url, {"Authorization": claim, "X-Amz-Date": time, "X-Amz-Content-Sha256": digest, **token}
