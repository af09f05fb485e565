"""Authenticates requests: finds the access key with whose rights a request is served.

A request can present a credential in three ways, of which the first that it uses counts:

1. The `Authorization` header, with `http.token` or with the id and secret of an access key.
2. A signed URL.
3. The console's session cookie.

A wrong header or signature is refused, while an invalid cookie is ignored, unless the console counts on it. A request
without a credential is served as the anonymous key, which has the rights that were granted to everyone. On a node
without `http.token`, such a request may do everything. That node belongs to `dynafs dev`, or was started with
`--insecure`.

Temporary credentials have a session token in addition to an id and a secret. They are presented like a key whose secret
is SECRET.TOKEN. Signed URLs and cookies contain no secret, so they give the key's id as ID.TOKEN instead.
"""

import hmac
import re
from collections.abc import Mapping, Sequence
from typing import Self
from urllib.parse import unquote

import msgspec

from dynafs.cluster.coordinator.author import Author
from dynafs.config import HttpSettings, network_of
from dynafs.core.access import ANONYMOUS_ID, AccessKey, Credential, Right, SignedUrlClaims, read_credential
from dynafs.core.access.credential import is_same_secret, readings_of
from dynafs.core.access.derived import DerivedKey
from dynafs.core.access.key import check_key_id
from dynafs.core.access.links import reference_of
from dynafs.core.access.owned_buckets import owner_settings
from dynafs.core.access.records import LinkRecord
from dynafs.core.access.session import ID_PREFIX, SessionKey
from dynafs.core.access.signed_url import SIGNATURE_FIELDS, SIGNED_AT
from dynafs.errors import DynafsError, QuorumError, RequestInvalid, SessionRefused, Unauthorized
from dynafs.http.access.proxies import Peer, client_address
from dynafs.http.access.session import MARK_PREFIX, CookieSession, mark_of, session_cookie, session_of, signing_key
from dynafs.http.headers.fields import Headers
from dynafs.http.routing.parameters import query_pairs
from dynafs.local.ports import Clock
from dynafs.objects.catalog.access_keys import KnownKey
from dynafs.objects.catalog.effective_keys import EffectiveKeys
from dynafs.objects.catalog.logouts import Logouts, slot_of
from dynafs.objects.catalog.sessions import Sessions
from dynafs.objects.gateway.authorization import NO_KEY, ROOT_KEY
from dynafs.services import Services

#: The id under which `http.token` signs URLs and sessions; no access key can have it.
TOKEN_ID = ROOT_KEY.id
#: Sent by the console with every request. A page of another site cannot send it (Fetch standard, CORS preflight).
#: The response to a login has the value to send: the mark of the session.
CONSOLE_HEADER = "X-Dynafs-Console"
PURPOSE = b"dynafs: signatures by http.token, 1"
#: Of http.token, or of a temporary key without the session token that may follow it.
_UNSTORED_ID = re.compile(rf"{TOKEN_ID}$|{ID_PREFIX}[A-Z2-7]{{1,32}}(?=\.|$)")
#: What the console asks for before it has a session.
_LOGIN_PATH = re.compile(r"/v1/session|/v1/login(?:/.*)?")


class Caller(msgspec.Struct, frozen=True):
    """The sender of a request.

    key: the access key whose rights apply.
    secret: the key's secret, with which signatures are made and checked.
    is_known: whether the sender has presented a valid credential, or the node requires none.
    """

    key: AccessKey
    secret: str
    is_known: bool = True
    #: its credential is a signed URL
    has_link: bool = False
    #: the link to a folder that it visits; `key` is then that of the link's maker
    link: LinkRecord | None = None

    @property
    def has_own_key(self) -> bool:
        """Whether the caller has an access key of its own, as opposed to `http.token` or the anonymous key."""
        return self.key.id not in (TOKEN_ID, ANONYMOUS_ID)

    @property
    def reference(self) -> str:
        """The id by which `Callers.holder` finds this caller again. Never log it: it can contain a session token."""
        return reference_of(self.key)

    @property
    def writer(self) -> str:
        """The namespace of this caller's idempotency keys.

        It does not depend on a session's id, so a renewed session can retry a write. It does include the session's role
        and policy, because a session with other rights must not see the write's receipt.
        """
        key = self.key
        if not isinstance(key, DerivedKey):
            return key.id
        if isinstance(key, SessionKey) and (key.limit or key.session.terms.role):
            return f"{key.id} {key.session.terms.role} {key.session.terms.policy}"
        # Any user may pick the id of a revoked key for a service account, and must not get its receipts.
        return " ".join(key.used_ids) if key.own_id != key.id else key.id


def author_of(key: DerivedKey) -> Author:
    """Return as whom a session or a service account writes.

    A session counts as the key that has issued it. The parents of a web identity are its roles.
    """
    if not isinstance(key, SessionKey):
        return Author(key.own_id, key.id)
    return Author(key.id, " ".join(key.session.granting) if key.session.terms.subject else "")


#: A client without a credential and without rights.
UNKNOWN = Caller(NO_KEY, "", is_known=False)


def client_of(settings: HttpSettings, caller: Caller, peer: Peer, headers: Headers) -> str:
    """Return the name of a request's client, by which the node shares out time and memory, and counts wrong keys.

    The name consists of the authenticated key and the client's address. A session or a service account counts as its
    parent key, and a request without a valid key as the anonymous key. Behind a trusted proxy, the forwarded address is
    used. Without a key, an IPv6 address counts as its /64 network, because a host could take a new one for each guess.
    """
    address = client_address(settings, peer.address, headers) if settings.trusted_proxies else peer.address
    if not caller.is_known and ":" in address:
        address = network_of(address)
    return f"{caller.key.id} {address}"


def made_by(caller: Caller, bucket: str) -> dict[str, str]:
    """Return the settings that record a caller as the creator, and thus the owner, of a new bucket.

    Ownership comes with the grant `create`. A policy gives only the rights that it names, so the result is empty if
    only a policy lets the caller create the bucket. It is also empty for `http.token` and the anonymous key.
    """
    key = caller.key
    return owner_settings(key.id, key.id_created_ms) if caller.has_own_key and key.allows(Right.CREATE, bucket) else {}


class Callers:
    """Checks the credential of a request, and returns its `Caller`. It does not decide what the caller may do."""

    @classmethod
    def of(cls, services: Services) -> Self:
        """Return an instance that uses a node's keys, sessions and settings."""
        settings = services.settings
        return cls(
            services.effective_keys,
            services.clock,
            settings.http.token,
            settings.cluster.secret,
            services.sessions,
            services.logouts,
        )

    def __init__(
        self, keys: EffectiveKeys, clock: Clock, token: str, cluster_secret: str, sessions: Sessions, logouts: Logouts
    ) -> None:
        """Derive the signing keys from the cluster secret.

        token: the value of `http.token`, which is empty if requests need no credential.
        """
        self._keys = keys
        self._clock = clock
        self._token = token
        self._sessions = sessions
        self._logouts = logouts
        signing = hmac.digest(cluster_secret.encode(), PURPOSE + token.encode(), "sha256").hex()
        self._everything = Caller(ROOT_KEY, signing)
        self._signing_key = signing_key(cluster_secret)

    @property
    def needs_key(self) -> bool:
        """Whether the node has `http.token`, so that a request without a credential has only anonymous rights."""
        return bool(self._token)

    def find_now(self, headers: Mapping[str, str], query: str) -> Caller | None:
        """Return the caller if it can be authenticated without reading a record.

        That works for `http.token`, for a recently cached key or session, and for a request without a credential on a
        node that needs none. A result of None is not a refusal: it means that `find` has to decide.
        """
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
            return (
                Caller(found.key, found.secret) if found is not None and is_same_secret(secret, found.secret) else None
            )
        for key_id, secret in readings_of(value):
            known = self._usable(self._keys.recent(key_id))
            if known is not None and is_same_secret(secret, known.secret):
                return Caller(known.key, known.secret)
        return None

    def _is_token(self, text: str) -> bool:
        """Return whether a text is accepted as `http.token`.

        A node without a token admits everyone, so it accepts any single word. The exception is a word with a dot, which
        may be ID.SECRET: an access key is limited to its own rights even on such a node.
        """
        return is_same_secret(text, self._token) if self._token else "." not in text and " " not in text

    async def find(self, method: str, path: str, query: str, headers: Mapping[str, str]) -> Caller:
        """Authenticate a request, and return its caller.

        A cookie authenticates methods other than GET and HEAD only together with `CONSOLE_HEADER`, which prevents
        cross-site request forgery.
        path, query: as the client sent them, still percent-encoded.
        Raises Unauthorized if the credential is wrong, expired or revoked. Also raises RequestInvalid, ReadQuorumLost.
        """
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
        if self._token and headers.get(CONSOLE_HEADER, "").startswith(MARK_PREFIX) and not _LOGIN_PATH.fullmatch(path):
            # As the anonymous key, the user would only find that her permissions are gone.
            raise Unauthorized("the session has ended; log in again")
        return await self.without_credential()

    async def log_in(self, credential: Credential | None) -> Caller:
        """Check `http.token`, an access key or temporary credentials, and return their caller.

        Raises Unauthorized if the credential is missing or invalid.
        """
        if credential is not None:
            if credential.key_id in ("", TOKEN_ID) and self._token and is_same_secret(credential.secret, self._token):
                return self._everything
            if credential.key_id.startswith(ID_PREFIX):
                secret, _, token = credential.secret.partition(".")
                found = await self._sessions.find(credential.key_id, token)
                if is_same_secret(secret, found.secret):
                    return Caller(found.key, found.secret)
            for key_id, secret in readings_of(".".join(credential)):
                known = await self._valid(key_id)
                if known is not None and is_same_secret(secret, known.secret):
                    return Caller(known.key, known.secret)
        ids = [] if credential is None else [one.key_id for one in readings_of(".".join(credential))]
        message = "the key is unknown, disabled, expired or revoked, or its secret is wrong"
        raise await self.explained(Unauthorized(message, is_wrong=True), ids, "the secret is wrong")

    async def explained(
        self, error: DynafsError, key_ids: Sequence[str], mismatch: str = "the signature does not match"
    ) -> DynafsError:
        """Add the claimed key and the exact reason to the error that refuses a credential, and return the error.

        These details are for administrators, and the client must not learn them.
        key_ids: the ids that the credential may name. An unknown id is not recorded, since it may be a secret that was
            entered in the wrong place.
        mismatch: the reason to record if the key itself is valid.
        """
        is_wrong = isinstance(error, Unauthorized) and error.is_wrong and not isinstance(error, SessionRefused)
        if is_wrong:
            error.rule = "the key or token is unknown, or was revoked"
        for key_id in key_ids:
            if own := _UNSTORED_ID.match(key_id):
                error.claimed_key = own[0]
                rule = mismatch
            elif known := self._keys.recent(key_id) if is_wrong else await self._valid_if_readable(key_id):
                error.claimed_key = key_id
                rule = known.key.rejection(self._clock.wall_ms()) or mismatch
            else:
                continue
            return error.by_rule(rule) if is_wrong else error
        return error

    async def _valid_if_readable(self, key_id: str) -> KnownKey[AccessKey] | None:
        try:
            return await self._valid(key_id)
        except DynafsError:
            return None

    async def again(self, caller: Caller) -> Caller:
        """Look up a caller again during its request, and return it with the key's current rights.

        Raises Unauthorized if the key was revoked, has expired or has a new secret. Also raises ReadQuorumLost.
        """
        if not caller.is_known:
            return await self.everyone()
        found = await self.holder(caller.reference)
        if found is None or found.secret != caller.secret:
            raise Unauthorized("the key was revoked or has expired during the request", is_wrong=True)
        return found

    def session_fields(self, caller: Caller, root: str, *, is_secure: bool) -> dict[str, str]:
        """Return the response headers that begin a console session for a caller.

        is_secure: whether the browser has connected over TLS.
        """
        now_ms = self._clock.wall_ms()
        cookie = session_cookie(
            caller.reference,
            caller.secret,
            self._signing_key,
            now_ms,
            is_secure=is_secure,
            root=root,
            nonce=self._logouts.new_nonce(),
        )
        return {"Set-Cookie": cookie, CONSOLE_HEADER: mark_of(caller.reference)}

    async def log_out(self, headers: Mapping[str, str]) -> None:
        """End the session in a request's cookie on all nodes, if it has one. Raises QuorumError."""
        session = session_of(headers.get("Cookie", ""), self._signing_key, headers.get(CONSOLE_HEADER, ""))
        if session is not None and (caller := await self._of_session(session)) is not None:
            await self._logouts.store(slot_of(caller.key.id, session.signature), session.expires_unix_s)

    async def without_credential(self) -> Caller:
        """Return the caller of a request without a credential. It has all rights if the node has no `http.token`."""
        return await self.everyone() if self._token else self._everything

    async def everyone(self) -> Caller:
        """Return the anonymous caller, which has only the rights granted to everyone, even without `http.token`.

        If the anonymous key is missing, expired or unreadable, the result is `UNKNOWN`, which has no grants.
        """
        try:
            known = await self._keys.find(ANONYMOUS_ID)
        except QuorumError:
            return UNKNOWN
        if known is None or known.key.is_expired(self._clock.wall_ms()):
            return UNKNOWN
        return Caller(known.key, "", is_known=False)

    async def _signer(self, method: str, path: str, query: str) -> Caller:
        """Verify a signed URL, and return the caller whose key has signed it."""
        fields = dict(query_pairs(query))
        claim = SignedUrlClaims.of(fields)
        if claim is None:
            raise RequestInvalid("signature", "the query has no signature that can be read")
        if claim.expires_unix_s * 1000 <= self._clock.wall_ms():
            raise await self.explained(Unauthorized("this link has expired; ask for a new one"), [claim.key_id])
        caller = await self.holder(claim.key_id)
        if caller is None or not claim.is_valid(caller.secret, method, unquote(path), fields):
            message = "the URL was not signed for this request, or its key was revoked"
            raise await self.explained(Unauthorized(message, is_wrong=True), [claim.key_id])
        return Caller(caller.key, caller.secret, has_link=True)

    async def _of_session(self, session: CookieSession) -> Caller | None:
        """Return the caller of a session cookie, or None if the session has ended, so the console asks for a key."""
        try:
            caller = await self.holder(session.key_id)
        except SessionRefused:
            return None
        if caller is None or not session.is_valid(caller.secret, self._clock.wall_ms()):
            return None
        until_unix_s, read_error = await self._logouts.find(slot_of(caller.key.id, session.signature))
        if read_error is not None:
            caller = Caller(msgspec.structs.replace(caller.key, read_error=read_error), caller.secret)
        return caller if session.expires_unix_s > until_unix_s else None

    async def holder(self, key_id: str, token: str = "") -> Caller | None:
        """Look up a key's caller by its id. Return None if the key is unknown, has expired or cannot sign.

        This does not authenticate anyone: the result has the secret with which a signature must then be checked.
        token: the session token of a temporary key, unless the id has the form ID.TOKEN. Other keys ignore it.
        Raises SessionRefused, ReadQuorumLost.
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

    async def _valid(self, key_id: str) -> KnownKey[AccessKey] | None:
        """Look up a key. Return None if the id is malformed or unknown, or if `_usable` rejects the key."""
        try:
            return self._usable(await self._keys.find(check_key_id(key_id)))
        except RequestInvalid:
            return None

    def _usable(self, known: KnownKey[AccessKey] | None) -> KnownKey[AccessKey] | None:
        """Return the key if it is in force and has a secret, which roles and identity providers lack."""
        return known if known is not None and known.secret and not known.key.rejection(self._clock.wall_ms()) else None


def without_signature(query: str) -> str:
    """Return a raw query without the parameters of a signed URL, which routes would reject as unknown."""
    if "signature=" not in query:
        return query
    return "&".join(one for one in query.split("&") if one.partition("=")[0] not in (*SIGNATURE_FIELDS, SIGNED_AT))
