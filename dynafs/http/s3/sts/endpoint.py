"""Dispatches a request to its STS action."""

from collections.abc import Awaitable, Callable
from hashlib import sha256
from typing import NamedTuple
from urllib.parse import parse_qsl

from aiohttp import web

from dynafs.core.access import Action
from dynafs.errors import RequestInvalid
from dynafs.http.access.callers import UNKNOWN
from dynafs.http.connections.pace import Pace
from dynafs.http.oidc.identities import WebIdentities
from dynafs.http.pipeline.exchange import Exchange
from dynafs.http.pipeline.request import ClientRequest
from dynafs.http.s3.authentication import Authenticator
from dynafs.http.s3.parsing import S3Request, Scheme
from dynafs.http.s3.permissions import access_of
from dynafs.http.s3.sts.call import Result, StsCall
from dynafs.http.s3.sts.errors import STS, VERSION, StsError, sts_response
from dynafs.http.s3.sts.signed_actions import assume_role, get_caller_identity
from dynafs.http.s3.sts.web_identity import assume_role_with_client_grants, assume_role_with_web_identity
from dynafs.http.shared.bodies import body_of
from dynafs.services import Services

#: It is read before its sender is known.
BODY_SIZE_BYTES_MAX = 32 * 1024
FIELDS_MAX = 200


class StsAction(NamedTuple):
    """How an STS action is authorized and answered.

    answer: returns the contents of the result element, such as AssumeRoleResult, or raises DynafsError.
    """

    answer: Callable[[StsCall], Awaitable[Result]]
    is_signed: bool = True
    permission: Action | None = None


ACTIONS = {
    "AssumeRole": StsAction(assume_role, permission=Action.ASSUME_ROLE),
    "AssumeRoleWithClientGrants": StsAction(assume_role_with_client_grants, is_signed=False),
    "AssumeRoleWithWebIdentity": StsAction(assume_role_with_web_identity, is_signed=False),
    "GetCallerIdentity": StsAction(get_caller_identity),
}


class StsEndpoint:
    """Answers the STS requests of one node."""

    def __init__(self, services: Services, exchange: Exchange, authenticator: Authenticator) -> None:
        self._services = services
        self._exchange = exchange
        self._authenticator = authenticator
        self._identities = WebIdentities(services)

    async def answer(self, request: ClientRequest, parsed: S3Request) -> web.StreamResponse:
        """Return the response. Raises DynafsError."""
        request.dialect = STS
        subject = request.subject
        request.needs_no_permit_yet = True
        body = await self._body(request)
        fields = _fields(parsed, body)
        name = fields.get("Action", "")
        if name not in ACTIONS:
            raise StsError("InvalidAction" if name else "MissingAction", f"use an Action of {', '.join(ACTIONS)}")
        subject.operation = name
        subject.is_inquiry = True
        caller = UNKNOWN
        if fields.get("Version", VERSION) != VERSION:
            raise StsError("InvalidAction", f"use Version={VERSION}")
        if ACTIONS[name].is_signed:
            if parsed.scheme not in (Scheme.V4_HEADER, Scheme.V4_QUERY):
                raise StsError("MissingAuthenticationToken", f"sign {name} by version 4, for the service sts", 403)
            caller = await self._authenticator.of_sts(parsed, sha256(body).hexdigest())
        await self._exchange.admit(request, caller)
        if permission := ACTIONS[name].permission:
            await access_of(self._services, caller, request.client, parsed, name).require(permission)
        result = await ACTIONS[name].answer(StsCall(self._services, request, fields, caller, self._identities))
        metadata = {"RequestId": request.request_id}
        return sts_response(f"{name}Response", {f"{name}Result": result, "ResponseMetadata": metadata})

    async def _body(self, request: ClientRequest) -> bytes:
        body = bytearray()
        async for piece in body_of(request, Pace(request.share, self._services.settings.http)):
            body += piece
            if len(body) > BODY_SIZE_BYTES_MAX:
                raise RequestInvalid("body", f"an STS request has at most {BODY_SIZE_BYTES_MAX} bytes")
        return bytes(body)


def _fields(parsed: S3Request, body: bytes) -> dict[str, str]:
    try:
        form = parse_qsl(body.decode(), keep_blank_values=True, errors="strict", max_num_fields=FIELDS_MAX)
    except ValueError:
        raise RequestInvalid("body", f"send a URL-encoded form in UTF-8, of at most {FIELDS_MAX} fields") from None
    fields: dict[str, str] = {}
    for name, value in (*parsed.pairs, *form):
        if fields.setdefault(name, value) != value:
            raise RequestInvalid("body", f"there are two values for {name[:100]!r}")
    return fields
