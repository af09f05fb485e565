"""Errors that only clients raise."""

from collections.abc import Mapping, Sequence
from typing import Protocol

import msgspec

from dynafs.errors.root import DynafsError


class VersionSummary(Protocol):
    """One of several concurrent versions."""

    @property
    def version(self) -> str:
        """Its stamp."""

    @property
    def size_bytes(self) -> int:
        """Size of its contents."""


class SiblingsFound(DynafsError):
    """An object has concurrent versions, and the read named none of them.

    A write that is sent with `context` replaces them.
    """

    code = "siblings_found"

    def __init__(self, name: str, versions: Sequence[VersionSummary], context: str) -> None:
        self.stamps = [one.version for one in versions]
        super().__init__(
            f"{name} has {len(versions)} concurrent versions: {', '.join(self.stamps)}; select one of them",
            versions=msgspec.to_builtins(versions),
            context=context,
        )
        self.name = name
        self.versions = list(versions)
        self.context = context


class AnswerUnexpected(DynafsError):
    """The response does not follow the API: unexpected status, unexpected JSON, or a listing that does not advance."""

    code = "answer_unexpected"


class SourceChanged(DynafsError):
    """A local file changed during the upload, which was aborted."""

    code = "source_changed"


class TargetChanged(DynafsError):
    """An object that a command would replace or delete was written after the command had looked at it, and stays."""

    code = "target_changed"

    def __init__(self) -> None:
        super().__init__("it changed after it was compared, and is left as it is")


class ContentMismatch(DynafsError):
    """The received bytes do not match the version that the node announced."""

    code = "content_mismatch"


class ServerRefused(DynafsError):
    """A node replied with an error. `remote_code` is its error code, `status` the HTTP status."""

    code = "server_refused"

    def __init__(self, status: int, remote_code: str, message: str, evidence: Mapping[str, object]) -> None:
        super().__init__(message, **{**evidence, "status": status, "code": remote_code})
        self.status = status
        self.remote_code = remote_code


class ServerUnreachable(DynafsError):
    """No node responds at the URL, or the response breaks off."""

    code = "server_unreachable"
    retryable = True


class LockHeld(DynafsError):
    """Another client holds the lock, and renews it."""

    code = "lock_held"
    retryable = True

    def __init__(self, name: str, holder: str) -> None:
        super().__init__(f"{name} is locked by {holder}", name=name, holder=holder)


class RestartRefused(DynafsError):
    """The checks before a restart found problems, so no node was stopped."""

    code = "restart_refused"

    def __init__(self, problems: Sequence[str]) -> None:
        super().__init__("the restart is not safe; no node was stopped", problems=list(problems))
        self.problems = list(problems)
