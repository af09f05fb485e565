"""A console login between its two requests: the authorization code flow with PKCE (RFC 7636).

The browser keeps a random value in a cookie. State, nonce and verifier are MACs of it under the cluster secret, so any
node can finish the login, and only for the browser, provider and address that began it. A page on another port
can plant that cookie, so the console also remembers the state, and posts no code that comes with another.
"""

import base64
import hmac
import re
from hashlib import sha256
from urllib.parse import quote, urlencode

from dynafs.core.access.provider import Provider
from dynafs.core.wire.hashing import mac_of
from dynafs.errors import Unauthorized
from dynafs.local.ports import Clock

LIFETIME_S = 600
_COOKIE = re.compile(r"(?:^|; ?)dynafs-login=([0-9]{1,12}\.[0-9a-f]{64})(?=;|$)")


class LoginAttempt:
    """The state, nonce and PKCE verifier of one login.

    seed: the value of the browser's cookie, from which they are derived.
    redirect_uri: where the provider sends the browser back to. Each provider has its own (RFC 9700, section 4.4.2).
    """

    def __init__(self, cluster_secret: str, seed: str, redirect_uri: str) -> None:
        self.seed = seed
        self.redirect_uri = redirect_uri
        key = mac_of(cluster_secret.encode(), b"dynafs: console logins, 1")
        self.state, self.nonce, self.verifier = (
            mac_of(key, f"{use} {seed} {redirect_uri}".encode()).hex() for use in ("state", "nonce", "verifier")
        )

    def url(self, provider: Provider, endpoint: str) -> str:
        """Return where the user logs in."""
        challenge = base64.urlsafe_b64encode(sha256(self.verifier.encode()).digest()).decode().rstrip("=")
        query = {
            "response_type": "code",
            "client_id": provider.client_id,
            "redirect_uri": self.redirect_uri,
            "scope": " ".join(dict.fromkeys(("openid", *provider.scopes))),
            "state": self.state,
            "nonce": self.nonce,
            "code_challenge": challenge,
            "code_challenge_method": "S256",
        }
        return f"{endpoint}{'&' if '?' in endpoint else '?'}{urlencode(query, quote_via=quote)}"

    def has_state(self, state: str) -> bool:
        """Return whether the provider's response belongs to this attempt."""
        return hmac.compare_digest(state.encode(), self.state.encode())

    def check(self, state: str, now_ms: int) -> None:
        """Raise Unauthorized unless the provider's response belongs to this attempt, and is in time."""
        if not self.has_state(state) or int(self.seed.split(".")[0]) * 1000 < now_ms:
            raise Unauthorized("this login took too long, or began in another browser or tab; try again")


def new_seed(clock: Clock) -> str:
    """Return the seed of a new attempt."""
    return f"{clock.wall_ms() // 1000 + LIFETIME_S}.{clock.random_bytes(32).hex()}"


def seeds_in(cookies: str) -> list[str]:
    """Return the seeds in a Cookie header, or one that has expired."""
    return _COOKIE.findall(cookies) or ["0"]


def seed_cookie(seed: str, root: str, *, is_secure: bool) -> str:
    """Return the value of Set-Cookie; an empty seed removes it."""
    lasts_s = LIFETIME_S if seed else 0
    secure = "; Secure" if is_secure else ""
    return f"dynafs-login={seed}; Path={root}/v1/login; Max-Age={lasts_s}; HttpOnly; SameSite=Lax{secure}"
