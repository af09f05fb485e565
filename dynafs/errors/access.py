"""Authentication and origin errors."""

from collections.abc import Sequence
from typing import Literal

from dynafs.errors.names import name_list
from dynafs.errors.requests import RequestInvalid
from dynafs.errors.root import DynafsError


class Unauthorized(DynafsError):
    """The request has no key or a wrong one."""

    code = "unauthorized"

    def __init__(self, message: str, *, is_wrong: bool = False, **evidence: object) -> None:
        """Create the error. Set `is_wrong` if the request has a key or signature that is not valid."""
        super().__init__(message, **evidence)
        self.is_wrong = is_wrong


class OriginRefused(DynafsError):
    """A browser sent the request on behalf of another site, or for a host name that this node does not serve."""

    code = "origin_refused"


class Forbidden(DynafsError):
    """The credential is valid, and does not grant the `right` that the request needs."""

    code = "forbidden"

    def __init__(self, right: str, bucket: str = "", reason: str = "", *, action: str = "") -> None:
        """action: as a policy names it. A policy can allow some actions of a right, and not others."""
        where = (
            f" in bucket {bucket}"
            if bucket
            else " the cluster"
            if right in ("inspect", "operate")
            else " of the cluster"
        )
        lack = reason or f"the key lacks permission to {right}{where}" + (f" ({action})" if action else "")
        super().__init__(
            "this needs http.token, not an access key" if right == "token" else lack, right=right, bucket=bucket
        )


class PublicAccessBlocked(Forbidden):
    """The public access block of the bucket forbids this ACL or policy."""

    def __init__(self, bucket: str, switch: str) -> None:
        super().__init__("admin", bucket, f"{switch} in the public access block of bucket {bucket} does not allow this")


class LinkFull(DynafsError):
    """A link for uploads has no room for this file; nothing was written. `left_bytes` says what it still takes."""

    code = "link_full"


class PolicyInvalid(RequestInvalid):
    """An access policy is malformed, too large, or uses something that is not supported; `path` names the place."""

    def __init__(self, reason: str, at: Sequence[str | int] = (), line: int = 0, column: int = 0) -> None:
        """Create the error. For a syntax error, `line` and `column` give its position, counted from 1."""
        path = "".join(f"[{one}]" if isinstance(one, int) else f".{repr(one[:100])[1:-1]}" for one in at)[1:]
        super().__init__("policy", reason, path, at=list(at), path=path, line=line, column=column)
        self.at = tuple(at)
        self.path = path
        self.line = line
        self.column = column


class KeyExists(DynafsError):
    """There is an access key with this id."""

    code = "key_exists"

    def __init__(self, key_id: str) -> None:
        super().__init__(f"there is a key {key_id}; revoke it first, or use another id", id=key_id)


class PolicyInUse(DynafsError):
    """A named policy cannot be removed while a key or a group has it."""

    code = "policy_in_use"

    def __init__(self, name: str, holders: Sequence[str]) -> None:
        super().__init__(f"the policy {name} is attached to {name_list(holders)}; detach it first", name=name)


class LocksOut(DynafsError):
    """A change would take `operate` from its own sender, who has forbidden that with `X-Dynafs-Keep-Operate`."""

    code = "locks_out"

    def __init__(self) -> None:
        super().__init__("this change would take the permission operate from the key that makes it")


class IdentityTokenInvalid(Unauthorized):
    """An OpenID Connect token is malformed, or not signed by a configured provider for this cluster."""

    code = "identity_token_invalid"


class IdentityTokenExpired(IdentityTokenInvalid):
    """An OpenID Connect token is genuine, but has expired."""

    code = "identity_token_expired"


class ProviderUnavailable(DynafsError):
    """An OpenID Connect provider cannot be reached, or its response cannot be used."""

    code = "provider_unavailable"
    retryable = True


class SessionRefused(Unauthorized):
    """Temporary credentials are not valid; `reason` is missing or invalid for their token, else expired or revoked."""

    def __init__(self, reason: Literal["missing", "invalid", "expired", "revoked"]) -> None:
        message = {
            "missing": "a temporary key needs its session token",
            "invalid": "the session token is malformed, or was not issued for this key",
            "expired": "the session has expired; get new credentials",
            "revoked": "the session was ended, or its parent key was revoked or is disabled",
        }[reason]
        super().__init__(message, is_wrong=reason != "expired", reason=reason)
        self.reason = reason


class SessionTooLarge(RequestInvalid):
    """The policy, roles and claims of a session do not fit into a token."""

    def __init__(self, size_bytes: int, size_bytes_max: int) -> None:
        super().__init__("session", f"its token would have {size_bytes} bytes; the limit is {size_bytes_max}")
