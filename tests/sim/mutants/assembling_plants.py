"""Bugs in multipart uploads, copies and overwrites."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from typing import Any

from dynafs.causality import Context
from dynafs.contents.lease import Lease
from dynafs.contents.publish import WriteTarget
from dynafs.contents.references import ReferenceNotifier
from dynafs.coordinator.forwarding import Receipt
from dynafs.files import FileName
from dynafs.gateway.planner import Planner
from dynafs.multipart.upload_sessions import UploadSessions
from dynafs.quorum import QuorumPolicy, WriteFold


def _write_again(self: UploadSessions, upload_id: str, target: WriteTarget) -> WriteTarget:
    """Write the file with each request that completes its upload."""
    return target


async def _refer_to_nothing(
    self: ReferenceNotifier, key: bytes, upload_id: bytes, ids: Sequence[bytes], policy: QuorumPolicy, **_: bool
) -> dict[bytes, WriteFold]:
    """Use chunks without references to them."""
    return {}


async def _replace_nothing(self: Planner, name: FileName, quorum: QuorumPolicy) -> Context:
    """Overwrite a file without reading which versions it has."""
    return {}


async def _commit_whenever(self: Lease, commit: Callable[[], Awaitable[Receipt]], policy: QuorumPolicy) -> Receipt:
    """Commit however long ago the references were renewed."""
    return await commit()


_commit_in_time = Lease.commit


async def _commit_without_limit(self: Lease, commit: Callable[[], Awaitable[Receipt]], policy: QuorumPolicy) -> Receipt:
    """Refuse the request when its commit is overdue, but let the commit go on."""
    return await _commit_in_time(self, lambda: asyncio.shield(commit()), policy)


ASSEMBLING_PLANTS: dict[str, list[tuple[type, str, Callable[..., Any]]]] = {
    "upload-completed-twice": [(UploadSessions, "_once", _write_again)],
    "copy-without-references": [(ReferenceNotifier, "unconfirmed", _refer_to_nothing)],
    "commit-without-deadline": [(Lease, "commit", _commit_whenever)],
    "overdue-commit-goes-on": [(Lease, "commit", _commit_without_limit)],
    "overwrite-adds-a-sibling": [(Planner, "_current", _replace_nothing)],
}
