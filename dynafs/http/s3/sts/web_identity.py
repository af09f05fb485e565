"""The action of STS that takes a provider's token instead of a signature."""

import msgspec

from dynafs.access.session import DURATION_S_MAX
from dynafs.errors import RequestInvalid
from dynafs.http.oidc.tokens import TOKEN_SIZE_MAX, Token
from dynafs.http.s3.sts.call import Result, StsCall

TOKEN_SIZE_MIN = 4


async def assume_role_with_web_identity(call: StsCall) -> Result:
    """Issue a session with the roles that the token earns. Without a duration it ends with the token, as in MinIO."""
    # SDKs send a token file with its byte order mark and newline.
    text = call.fields.get("WebIdentityToken", "").removeprefix("\ufeff").strip()
    if not TOKEN_SIZE_MIN <= len(text) <= TOKEN_SIZE_MAX:
        raise RequestInvalid("WebIdentityToken", f"use {TOKEN_SIZE_MIN} to {TOKEN_SIZE_MAX} characters")
    terms, token = call.terms(DURATION_S_MAX), Token.parse(text)
    if "DurationSeconds" not in call.fields and 0 < token.registered.exp < terms.expires_unix_ms / 1000:
        terms = msgspec.structs.replace(terms, expires_unix_ms=int(token.registered.exp) * 1000)
    provider, role = await call.identities.issuer_of(token), call.fields.get("RoleArn", "").rpartition("/")[2]
    return {
        **call.issued(await call.identities.issue(provider, token, terms, role)),
        "SubjectFromWebIdentityToken": token.registered.sub,
        "Provider": token.registered.iss,
        "Audience": provider.client.provider.client_id,
    }
