"""Upload lookup: which nodes still hold a version from an upload. Only those versions keep its chunks in use.

A reference names the file, so the nodes of its head are asked first. The row of a noncurrent version can be on any
member; it is written before the version leaves the head, so a lookup in this order cannot miss it.
"""

import asyncio
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import NamedTuple

import msgspec

from dynafs.errors import DynafsError
from dynafs.jobs.job import Job
from dynafs.membership.cluster import Cluster
from dynafs.ring import file_hash
from dynafs.wire.messages.bulk import ROWS_MAX
from dynafs.wire.messages.references import FindUploads

#: (key of the file, upload id)
Upload = tuple[bytes, bytes]


class Found(NamedTuple):
    """The outcome of a lookup."""

    #: {upload: nodes that hold a version from it}
    stored_on: dict[Upload, list[str]]
    #: uploads for which at least one node did not answer
    unsure: set[Upload]
    #: uploads whose stored_on have the version in a row
    in_rows: set[Upload]


class UploadLookup:
    """Asks nodes, this one included, for the versions of uploads, on behalf of a job."""

    def __init__(self, cluster: Cluster, job: Job) -> None:
        """job: notes the error of each node that does not answer."""
        self._cluster = cluster
        self._job = job

    async def find(self, uploads: Iterable[Upload], nodes_of: Callable[[bytes], Sequence[str]]) -> Found:
        """Look up uploads at the nodes that `nodes_of` returns for the hash of each file's key, then in the rows of all
        members. Those that are out are not asked."""
        found = Found({upload: [] for upload in uploads}, set(), set())
        uploads_of: dict[str, list[Upload]] = {}
        out = self._cluster.view.out
        for upload in found.stored_on:
            await self._job.turn.give_way()
            for node in nodes_of(file_hash(upload[0])):
                if node not in out:
                    uploads_of.setdefault(node, []).append(upload)
        await self._look_up_all(uploads_of, found, in_rows=False)
        view = self._cluster.view
        if view.state.has_history:
            rest = [upload for upload, stored_on in found.stored_on.items() if not stored_on]
            up = [node for node in view.required if self._cluster.is_up(node)]
            await self._look_up_all(dict.fromkeys(up, rest), found, in_rows=True)
            found.in_rows.update(upload for upload in rest if found.stored_on[upload])
            if len(up) < len(view.required):
                found.unsure.update(rest)
        return found

    async def _look_up_all(self, uploads_of: Mapping[str, list[Upload]], found: Found, *, in_rows: bool) -> None:
        request = FindUploads(scans_manifests=True, in_rows=in_rows)
        pages = [
            (node, node_uploads[start : start + ROWS_MAX])
            for node, node_uploads in uploads_of.items()
            for start in range(0, len(node_uploads), ROWS_MAX)
        ]
        await asyncio.gather(*(self._look_up(node, request, some, found) for node, some in pages))

    async def _look_up(self, node: str, request: FindUploads, uploads: list[Upload], found: Found) -> None:
        try:
            known = await self._ask(node, request, uploads)
        except DynafsError as error:
            self._job.note(error)
            found.unsure.update(uploads)
        else:
            for upload in known:
                found.stored_on[upload].append(node)

    async def _ask(self, node: str, request: FindUploads, uploads: list[Upload]) -> list[Upload]:
        answer = await self._cluster.call(node, request, msgspec.msgpack.encode(uploads))
        return [uploads[row] for row in answer.message.rows if 0 <= row < len(uploads)]
