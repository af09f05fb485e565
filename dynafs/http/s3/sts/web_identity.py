"""The actions of STS that take a provider's token instead of a signature."""

import msgspec

from dynafs.core.access.session import DURATION_S_MAX
from dynafs.errors import RequestInvalid
from dynafs.http.oidc.tokens import TOKEN_SIZE_MAX, Token
from dynafs.http.s3.sts.call import Result, StsCall

TOKEN_SIZE_MIN = 4


async def assume_role_with_web_identity(call: StsCall) -> Result:
    """Issue a session for the token of a user or workload."""
    return await _assume(call, "WebIdentityToken")


async def assume_role_with_client_grants(call: StsCall) -> Result:
    """Issue a session for the token of a service. This is MinIO's action, which differs only in its names."""
    return await _assume(call, "Token")


async def _assume(call: StsCall, field: str) -> Result:
    """Issue a session with the roles that the token earns. Without a duration it ends with the token, as in MinIO."""
    # SDKs send a token file with its byte order mark and newline.
    text = call.fields.get(field, "").removeprefix("\ufeff").strip()
    if not TOKEN_SIZE_MIN <= len(text) <= TOKEN_SIZE_MAX:
        raise RequestInvalid(field, f"use {TOKEN_SIZE_MIN} to {TOKEN_SIZE_MAX} characters")
    # MinIO's SDKs ask for the token's lifetime by themselves, and renew by the expiration in the result.
    terms = call.terms(DURATION_S_MAX, shortens=True)
    token = Token.parse(text)
    if "DurationSeconds" not in call.fields and 0 < token.registered.exp < terms.expires_unix_ms / 1000:
        terms = msgspec.structs.replace(terms, expires_unix_ms=int(token.registered.exp) * 1000)
    provider = await call.identities.issuer_of(token)
    role = call.fields.get("RoleArn", "").rpartition("/")[2]
    return {
        **call.issued(await call.identities.issue(provider, token, terms, role)),
        f"SubjectFrom{field}": token.registered.sub,
        "Provider": token.registered.iss,
        "Audience": provider.client.provider.client_id,
    }
