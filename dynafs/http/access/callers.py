"""Callers: as which access key a request is served.

A request presents a key by `Authorization`, by a signed URL, or by the session cookie of the console. Without any of
these it is served as the anonymous key, which may do what operators granted it; on a node without `http.token`, which
listens for this machine alone or was started with `--insecure`, as one that may do everything.

Temporary credentials pass as a key whose secret is SECRET.TOKEN. Links and cookies, which show no secret, name the key
ID.TOKEN.
"""

import hmac
import re
from collections.abc import Mapping, Sequence
from typing import Self
from urllib.parse import unquote

import msgspec
from aiohttp import web

from dynafs.access import ANONYMOUS_ID, AccessKey, Credential, Right, SignedUrlClaims, read_credential
from dynafs.access.credential import readings_of
from dynafs.access.key import check_key_id
from dynafs.access.session import ID_PREFIX, SessionKey
from dynafs.access.signed_url import SIGNATURE_FIELDS, SIGNED_AT
from dynafs.catalog.access_keys import AccessKeys, KnownKey
from dynafs.catalog.buckets import MAKER
from dynafs.catalog.sessions import Sessions
from dynafs.config import HttpSettings, network_of
from dynafs.errors import DynafsError, QuorumError, RequestInvalid, SessionRefused, Unauthorized
from dynafs.gateway.authorization import NO_KEY, ROOT_KEY
from dynafs.http.access.proxies import Peer, client_address
from dynafs.http.access.session import CookieSession, mark_of, session_cookie, session_of, signing_key
from dynafs.http.fields import Headers
from dynafs.http.routing.parameters import query_pairs
from dynafs.ports import Clock
from dynafs.services import Services

#: The id under which `http.token` signs URLs and sessions; no access key can have it.
TOKEN_ID = ROOT_KEY.id
#: Sent by the console with every request. A page of another site cannot send it (Fetch standard, CORS preflight).
#: The response to a login has the value to send: the mark of the session.
CONSOLE_HEADER = "X-Dynafs-Console"
PURPOSE = b"dynafs: signatures by http.token, 1"
#: Of http.token, or of a temporary key without the session token that may follow it.
_UNSTORED_ID = re.compile(rf"{TOKEN_ID}$|{ID_PREFIX}[A-Z2-7]{{1,32}}(?=\.|$)")


class Caller(msgspec.Struct, frozen=True):
    """The sender of a request. secret: of the key, for signing. is_known: it has a credential, or needs none."""

    key: AccessKey
    secret: str
    is_known: bool = True
    #: its credential is a signed URL
    has_link: bool = False

    @property
    def has_own_key(self) -> bool:
        """Whether the request has an access key, which is neither http.token nor the anonymous one."""
        return self.key.id not in (TOKEN_ID, ANONYMOUS_ID)

    @property
    def reference(self) -> str:
        """What `Callers.holder` finds this caller by. It can contain a session token, so it is not for logs."""
        key = self.key
        return f"{key.session.id}.{key.token}" if isinstance(key, SessionKey) else key.id

    @property
    def writer(self) -> str:
        """Whose idempotency keys it uses. A renewed session can retry a write, but a session with another policy or
        role must not see the receipt."""
        key = self.key
        if isinstance(key, SessionKey) and (key.limit or key.session.terms.role):
            return f"{key.id} {key.session.terms.role} {key.session.terms.policy}"
        return key.id


#: Set by the server once it has found the caller of a request.
CALLER = web.RequestKey("caller", Caller)
#: Set with it: the result of `client_of`.
CLIENT = web.RequestKey("client", str)
#: A client without a credential and without rights.
UNKNOWN = Caller(NO_KEY, "", is_known=False)


def client_of(settings: HttpSettings, caller: Caller, peer: Peer, headers: Headers) -> str:
    """Return the name of a request's client, by which time and memory are shared and wrong keys are counted.

    A client is a proven key at an address. A session counts as its parent key, and a request without a valid key as the
    anonymous one. Behind a trusted proxy, the address is the forwarded one. Without a key, an IPv6 address counts as
    its /64, because a host can take a new one for each guess.
    """
    address = client_address(settings, peer.address, headers) if settings.trusted_proxies else peer.address
    if not caller.is_known and ":" in address:
        address = network_of(address)
    return f"{caller.key.id} {address}"


def share_of(request: web.BaseRequest) -> str:
    """Return the client that `client_of` named when the request was admitted; an empty name before that."""
    client: str = request.get(CLIENT, "")
    return client


def made_by(caller: Caller, bucket: str) -> dict[str, str]:
    """Return the settings of a bucket that a caller makes. Owning it is part of the grant `create`; a policy gives no
    more than it names."""
    return {MAKER: caller.key.id} if caller.has_own_key and caller.key.allows(Right.CREATE, bucket) else {}


class Callers:
    """Finds the caller of a request."""

    @classmethod
    def of(cls, services: Services) -> Self:
        """Return what finds the callers of a node."""
        settings = services.settings
        return cls(
            services.access_keys, services.clock, settings.http.token, settings.cluster.secret, services.sessions
        )

    def __init__(self, keys: AccessKeys, clock: Clock, token: str, cluster_secret: str, sessions: Sessions) -> None:
        """token: http.token, empty when requests need none."""
        self._keys = keys
        self._clock = clock
        self._token = token
        self._sessions = sessions
        signing = hmac.digest(cluster_secret.encode(), PURPOSE + token.encode(), "sha256").hex()
        self._everything = Caller(ROOT_KEY, signing)
        self._signing_key = signing_key(cluster_secret)

    @property
    def needs_key(self) -> bool:
        """Whether a request without a credential is limited."""
        return bool(self._token)

    def find_now(self, headers: Mapping[str, str], query: str) -> Caller | None:
        """Return the caller if that takes no look at any record: the bootstrap token, a key that was read a moment ago,
        or anyone on a node that needs no key."""
        authorization = headers.get("Authorization")
        if authorization is None:
            is_plain = not self._token and "Cookie" not in headers and "signature=" not in query
            return self._everything if is_plain else None
        scheme, _, value = authorization.partition(" ")
        if scheme.lower() != "bearer":
            return self._everything if self._is_token(authorization) else None
        value = value.strip(" ")
        if self._is_token(value):
            return self._everything
        if value.startswith(ID_PREFIX):
            key_id, _, rest = value.partition(".")
            secret, _, token = rest.partition(".")
            found = self._sessions.recent(key_id, token)
            return Caller(found.key, found.secret) if found is not None and _is_same(secret, found.secret) else None
        for key_id, secret in readings_of(value):
            known = self._usable(self._keys.recent(key_id))
            if known is not None and _is_same(secret, known.secret):
                return Caller(known.key, known.secret)
        return None

    def _is_token(self, text: str) -> bool:
        """Return whether a text passes as http.token. A node without one admits everyone, so there any single word
        does, except ID.SECRET: an access key keeps its own rights."""
        return _is_same(text, self._token) if self._token else "." not in text and " " not in text

    async def find(self, method: str, path: str, query: str, headers: Mapping[str, str]) -> Caller:
        """Return the caller. path, query: percent-encoded. Raises Unauthorized for a credential that is wrong, expired
        or revoked, RequestInvalid, ReadQuorumLost."""
        if (known := self.find_now(headers, query)) is not None:
            return known
        authorization = headers.get("Authorization")
        if authorization is not None:
            return await self.log_in(read_credential(authorization))
        if "signature=" in query:
            return await self._signer(method, path, query)
        session = session_of(headers.get("Cookie", ""), self._signing_key, headers.get(CONSOLE_HEADER, ""))
        if session is not None and (caller := await self._of_session(session)) is not None:
            if method not in ("GET", "HEAD") and CONSOLE_HEADER not in headers:
                raise Unauthorized(f"a session changes nothing without the header {CONSOLE_HEADER}")
            return caller
        return await self.without_credential()

    async def log_in(self, credential: Credential | None) -> Caller:
        """Return the caller that presents a credential. Raises Unauthorized."""
        if credential is not None:
            if credential.key_id in ("", TOKEN_ID) and self._token and _is_same(credential.secret, self._token):
                return self._everything
            if credential.key_id.startswith(ID_PREFIX):
                secret, _, token = credential.secret.partition(".")
                found = await self._sessions.find(credential.key_id, token)
                if _is_same(secret, found.secret):
                    return Caller(found.key, found.secret)
            for key_id, secret in readings_of(".".join(credential)):
                known = await self._valid(key_id)
                if known is not None and _is_same(secret, known.secret):
                    return Caller(known.key, known.secret)
        ids = [] if credential is None else [one.key_id for one in readings_of(".".join(credential))]
        message = "the key is unknown, expired or revoked, or its secret is wrong"
        raise await self.explained(Unauthorized(message, is_wrong=True), ids, "the secret is wrong")

    async def explained(
        self, error: DynafsError, key_ids: Sequence[str], mismatch: str = "the signature does not match"
    ) -> DynafsError:
        """Return the refusal of a credential, with what only administrators may learn. key_ids: that it may name. An
        unknown one is not repeated, since it may be a secret in the wrong place. mismatch: the rule for a valid key.
        """
        is_wrong = isinstance(error, Unauthorized) and error.is_wrong and not isinstance(error, SessionRefused)
        if is_wrong:
            error.rule = "the key or token is unknown, or was revoked"
        for key_id in key_ids:
            if own := _UNSTORED_ID.match(key_id):
                error.claimed_key = own[0]
                rule = mismatch
            elif known := self._keys.recent(key_id) if is_wrong else await self._valid_if_readable(key_id):
                has_expired = known.key.is_expired(self._clock.wall_ms())
                error.claimed_key = key_id
                rule = "the key has expired" if has_expired else mismatch
            else:
                continue
            return error.by_rule(rule) if is_wrong else error
        return error

    async def _valid_if_readable(self, key_id: str) -> KnownKey | None:
        try:
            return await self._valid(key_id)
        except DynafsError:
            return None

    async def again(self, caller: Caller) -> Caller:
        """Return a caller that was found earlier, with its key as it is now. Raises Unauthorized, ReadQuorumLost."""
        if not caller.is_known:
            return await self.everyone()
        found = await self.holder(caller.reference)
        if found is None or found.secret != caller.secret:
            raise Unauthorized("the key was revoked or has expired during the request", is_wrong=True)
        return found

    def session_fields(self, caller: Caller, *, is_secure: bool) -> dict[str, str]:
        """Return the header fields that begin a session of a caller. is_secure: the browser came by TLS."""
        now_ms = self._clock.wall_ms()
        cookie = session_cookie(caller.reference, caller.secret, self._signing_key, now_ms, is_secure=is_secure)
        return {"Set-Cookie": cookie, CONSOLE_HEADER: mark_of(caller.reference)}

    async def without_credential(self) -> Caller:
        """Return the caller of a request that presents nothing."""
        return await self.everyone() if self._token else self._everything

    async def everyone(self) -> Caller:
        """Return a caller that may do what everyone may, even on a node without `http.token`."""
        try:
            known = await self._keys.find(ANONYMOUS_ID)
        except QuorumError:
            return UNKNOWN
        if known is None or known.key.is_expired(self._clock.wall_ms()):
            return UNKNOWN
        return Caller(known.key, "", is_known=False)

    async def _signer(self, method: str, path: str, query: str) -> Caller:
        """Return the caller whose key signed the URL."""
        fields = dict(query_pairs(query))
        claim = SignedUrlClaims.of(fields)
        if claim is None:
            raise RequestInvalid("signature", "the query has no signature that can be read")
        if claim.expires_unix_s * 1000 <= self._clock.wall_ms():
            raise await self.explained(Unauthorized("the signed URL has expired; ask for a new one"), [claim.key_id])
        caller = await self.holder(claim.key_id)
        if caller is None or not claim.is_valid(caller.secret, method, unquote(path), fields):
            message = "the URL was not signed for this request, or its key was revoked"
            raise await self.explained(Unauthorized(message, is_wrong=True), [claim.key_id])
        return Caller(caller.key, caller.secret, has_link=True)

    async def _of_session(self, session: CookieSession) -> Caller | None:
        """Return the caller of a session; None for one that ended, so that the console asks for a key."""
        try:
            caller = await self.holder(session.key_id)
        except SessionRefused:
            return None
        is_valid = caller is not None and session.is_valid(caller.secret, self._clock.wall_ms())
        return caller if is_valid else None

    async def holder(self, key_id: str, token: str = "") -> Caller | None:
        """Return the caller with this key, to check a signature with its secret; None if it cannot sign.

        token: of a temporary key; other keys ignore it. Raises SessionRefused, ReadQuorumLost.
        """
        if key_id.startswith(ID_PREFIX):
            if not token:
                key_id, _, token = key_id.partition(".")
            found = self._sessions.recent(key_id, token) or await self._sessions.find(key_id, token)
            return Caller(found.key, found.secret)
        if key_id == TOKEN_ID:
            return self._everything
        known = self._usable(self._keys.recent(key_id)) or await self._valid(key_id)
        return None if known is None else Caller(known.key, known.secret)

    async def _valid(self, key_id: str) -> KnownKey | None:
        """Return a key that has a secret and has not expired."""
        try:
            return self._usable(await self._keys.find(check_key_id(key_id)))
        except RequestInvalid:
            return None

    def _usable(self, known: KnownKey | None) -> KnownKey | None:
        """Return the key if it has a secret and has not expired."""
        is_usable = known is not None and known.secret and not known.key.is_expired(self._clock.wall_ms())
        return known if known and is_usable and known.key.trust is None and known.key.provider is None else None


def _is_same(given: str, right: str) -> bool:
    """Compare in constant time. given: bytes that are not UTF-8 stand as surrogates."""
    return hmac.compare_digest(given.encode("utf-8", "surrogateescape"), right.encode())


def without_signature(query: str) -> str:
    """Return a raw query without the fields of a signed URL, which no route takes."""
    if "signature=" not in query:
        return query
    return "&".join(one for one in query.split("&") if one.partition("=")[0] not in (*SIGNATURE_FIELDS, SIGNED_AT))
