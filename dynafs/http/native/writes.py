"""What the header fields of a native request say about a write."""

from dynafs.api.files import BY_MASTER_KEY
from dynafs.api.headers import CONTEXT, ENCRYPTION
from dynafs.cluster.admission.reservation import Client
from dynafs.core.files import FileName
from dynafs.errors import RequestInvalid
from dynafs.http.access.permissions import Access
from dynafs.http.headers.fields import Headers, write_condition_of
from dynafs.http.headers.upload_headers import content_type_of, expected_digests, metadata_of
from dynafs.http.native.queries import QuorumQuery
from dynafs.http.routing.parameters import context_of
from dynafs.objects.contents.outcomes import RequestKey
from dynafs.objects.gateway import SSE_S3, BodyInfo, Encryption, QuorumOverride, Write
from dynafs.objects.gateway.requests import NO_OVERRIDE, Replaces


async def write_of(
    access: Access, name: FileName, headers: Headers, request: RequestKey | None, query: QuorumQuery | None = None
) -> Write:
    """Return the write that a request or a part of a form asks for. Raises RequestInvalid."""
    quorum = NO_OVERRIDE if query is None else QuorumOverride(query.r, query.w, query.consistency)
    replaces_all = headers.getall(CONTEXT, []) == ["*"]
    seen = Replaces.CURRENT if replaces_all else context_of(headers, access.services.context_tokens, name)
    condition = write_condition_of(headers)
    creates_bucket = await access.may_create_bucket(name)
    return Write(
        name,
        condition,
        request,
        seen,
        quorum,
        creates_bucket,
        recheck=access.permit.recheck,
        actor=access.actor,
        encryption=encryption_of(headers) if ENCRYPTION in headers else None,
    )


def encryption_of(headers: Headers) -> Encryption | None:
    """Return the encryption that a write asks for, None for the bucket's default. Raises RequestInvalid."""
    asked = headers.getall(ENCRYPTION, [])
    if any(one != BY_MASTER_KEY for one in asked):
        raise RequestInvalid(ENCRYPTION, f"use {BY_MASTER_KEY}; a customer key (SSE-C) can only be sent through S3")
    return SSE_S3 if asked else None


def body_info_of(write: Write, headers: Headers, size_bytes: int | None, client: Client) -> BodyInfo:
    """Return what a request or a part of a form says about its body. Raises RequestInvalid."""
    content_type = content_type_of(headers, write.name.path)
    metadata = metadata_of(headers)
    return BodyInfo(size_bytes, content_type, metadata, expected_digests(headers), client)
