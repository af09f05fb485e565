"""Errors of encrypted files. No message contains a key."""

from dynafs.errors.root import DynafsError


class CustomerKeyRequired(DynafsError):
    """The object is encrypted with a key of its client (SSE-C), and the request has none."""

    code = "customer_key_required"


class CustomerKeyUnexpected(DynafsError):
    """The request has a key (SSE-C), but the object or upload is not encrypted with one."""

    code = "customer_key_unexpected"


class CustomerKeyWrong(DynafsError):
    """The object or upload is encrypted with another key (SSE-C)."""

    code = "customer_key_wrong"


class CustomerKeyBlocked(DynafsError):
    """The bucket takes no new objects with a key of their client (SSE-C)."""

    code = "customer_key_blocked"


class MasterKeyUnavailable(DynafsError):
    """This node has no master key, or a wrong one, so it cannot read or write SSE-S3 objects; use another node."""

    code = "master_key_unavailable"
    retryable = True


class MasterKeyGivenUp(DynafsError):
    """The object or upload needs a master key that an operator has given up as lost. It can be replaced or deleted."""

    code = "master_key_given_up"


class DecryptionFailed(DynafsError):
    """The key is correct, but a block of the object or its wrapped key was changed, moved or lost."""

    code = "decryption_failed"
