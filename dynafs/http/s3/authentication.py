"""Finds out which key signed a request."""

import time
from collections.abc import Mapping
from typing import NoReturn

import msgspec

from dynafs.core.access.signature_v4 import SESSION_TOKEN, UNSIGNED, signing_key
from dynafs.errors import RequestInvalid, Unauthorized
from dynafs.http.access.callers import Caller, Callers
from dynafs.http.headers.fields import Headers
from dynafs.http.s3.bodies import FRAMINGS, Payload, check_payload_kind
from dynafs.http.s3.chunked import ChunkSigner
from dynafs.http.s3.errors import S3Error, SignatureRefused
from dynafs.http.s3.mismatch import mismatch_of, old_mismatch_of
from dynafs.http.s3.old_signature import OldClaim
from dynafs.http.s3.parsing import S3Request, Scheme
from dynafs.http.s3.signature import SignatureV4, check_signed_headers, header_claim, is_signed, query_claim

DEFAULT_REGION = "us-east-1"


class Signer(msgspec.Struct, frozen=True):
    """Which key has sent a request, and how its body is sent.

    region: the region that the client believes it is addressing.
    """

    caller: Caller
    payload: Payload
    is_signed: bool = True
    region: str = DEFAULT_REGION


class Authenticator:
    """Finds the callers of S3 requests."""

    def __init__(self, callers: Callers) -> None:
        self._callers = callers

    async def find(self, request: S3Request, began_unix_s: float) -> Signer:
        """Return the sender of a request, whose signature must have been valid when it began.

        Raises S3Error, SignatureRefused, ReadQuorumLost.
        """
        headers = request.headers
        kind = request.headers.get("X-Amz-Content-Sha256")
        match request.scheme:
            case Scheme.V4_HEADER:
                return await self._signed(request, header_claim(headers), kind, began_unix_s)
            case Scheme.V4_QUERY:
                return await self._signed(request, query_claim(request), kind or UNSIGNED, began_unix_s)
            case Scheme.V2_HEADER:
                return await self._signed_by_old(request, OldClaim.in_headers(headers, began_unix_s))
            case Scheme.V2_QUERY:
                return await self._signed_by_old(request, await self._claim_of_old_link(request, began_unix_s))
            case Scheme.NONE:
                return Signer(await self._callers.everyone(), _unsigned_payload(headers), is_signed=False)

    async def of_sts(self, request: S3Request, body_sha256: str) -> Caller:
        """Return the caller of an STS request, whose signature always covers its body. Raises like `find`."""
        is_link = request.scheme is Scheme.V4_QUERY
        claim = query_claim(request, "sts") if is_link else header_claim(request.headers, "sts")
        return (await self._signed(request, claim, body_sha256, time.time())).caller

    async def _signed(self, request: S3Request, claim: SignatureV4, kind: str | None, unix_s: float) -> Signer:
        if kind is None:
            raise S3Error("InvalidRequest", "Missing required header for this request: x-amz-content-sha256")
        check_payload_kind(kind)
        try:
            claim.check_time(unix_s)
            caller = await self.holder(claim.key_id, request.headers.get(SESSION_TOKEN, ""))
            if not is_signed(claim, caller.secret, request, kind):
                refuse_signature(mismatch_of(claim, request, kind))
            check_signed_headers(claim, request)
        except (S3Error, Unauthorized) as error:
            await self._callers.explained(error, [claim.key_id])
            raise
        signer = None
        if FRAMINGS.get(kind, (False, False))[0]:
            key = signing_key(caller.secret, claim.scope.date, claim.scope.region)
            signer = ChunkSigner(key, claim.scope, claim.signature)
        return Signer(caller, Payload(kind, signer), region=claim.scope.region)

    async def _claim_of_old_link(self, request: S3Request, unix_s: float) -> OldClaim:
        try:
            return OldClaim.in_query(request.pairs, unix_s)
        except S3Error as error:
            await self._callers.explained(error, [dict(request.pairs).get("AWSAccessKeyId", "")])
            raise

    async def _signed_by_old(self, request: S3Request, claim: OldClaim) -> Signer:
        """Return the sender of a request that is signed by version 2."""
        try:
            caller = await self.holder(claim.key_id, request.headers.get(SESSION_TOKEN, ""))
            if not claim.is_signed(caller.secret, request):
                refuse_signature(old_mismatch_of(claim, request))
        except (S3Error, Unauthorized) as error:
            await self._callers.explained(error, [claim.key_id])
            raise
        return Signer(caller, _unsigned_payload(request.headers))

    async def holder(self, key_id: str, token: str) -> Caller:
        """Return the caller with this key, so that a signature can be checked with its secret.

        Raises SignatureRefused, SessionRefused, ReadQuorumLost.
        """
        try:
            caller = await self._callers.holder(key_id, token)
        except RequestInvalid:
            caller = None
        if caller is None:
            message = "The AWS Access Key Id you provided does not exist in our records."
            if key_id in ("minioadmin", "minio"):  # the defaults of MinIO, and of Bitnami's image
                message += " There is no default user: set MINIO_ROOT_USER and MINIO_ROOT_PASSWORD for the server."
            raise SignatureRefused("InvalidAccessKeyId", message)
        return caller


def _unsigned_payload(headers: Headers) -> Payload:
    kind = headers.get("X-Amz-Content-Sha256", UNSIGNED)
    check_payload_kind(kind)
    if FRAMINGS.get(kind, (False, False))[0]:
        raise S3Error("AccessDenied", "chunks are signed by version 4 only")
    return Payload(kind)


def refuse_signature(seen: Mapping[str, str] | None = None) -> NoReturn:
    """Raise SignatureRefused for a signature that the key did not make.

    seen: describes the request as the node has seen it. See `mismatch`.
    """
    raise SignatureRefused(
        "SignatureDoesNotMatch",
        "The request signature we calculated does not match the signature you provided. Check your key and signing "
        "method.",
        seen,
    )
