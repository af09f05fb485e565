"""Authentication and origin errors."""

from dynafs.errors.root import DynafsError


class Unauthorized(DynafsError):
    """The request has no key or a wrong one."""

    code = "unauthorized"

    def __init__(self, message: str, *, is_wrong: bool = False, **evidence: object) -> None:
        """is_wrong: the request has a key or a signature, which is not valid."""
        super().__init__(message, **evidence)
        self.is_wrong = is_wrong


class OriginRefused(DynafsError):
    """A browser sent the request on behalf of another site, or for a host name that this node does not serve."""

    code = "origin_refused"


class Forbidden(DynafsError):
    """The credential is valid, and does not grant the `right` that the request needs."""

    code = "forbidden"

    def __init__(self, right: str, bucket: str = "") -> None:
        where = f" in bucket {bucket}" if bucket else " of the cluster"
        lack = f"the key lacks the right to {right}{where}"
        super().__init__(
            "this needs http.token, not an access key" if right == "token" else lack, right=right, bucket=bucket
        )


class KeyExists(DynafsError):
    """There is an access key with this id."""

    code = "key_exists"

    def __init__(self, key_id: str) -> None:
        super().__init__(f"there is a key {key_id}; revoke it first, or use another id", id=key_id)
