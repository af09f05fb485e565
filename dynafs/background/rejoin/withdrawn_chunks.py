"""Turns the chunks of a withdrawn version into the remains of a failed upload, which keep their week without an alarm.

A member that was away has confirmed them for its own version (`Reference.was_listed`). A withdrawal leaves no
tombstone, so the backstop of garbage collection would take them for an object whose record was lost.
"""

import asyncio
from contextlib import suppress
from functools import partial

from dynafs.background.repair.cold_rows import load_rows
from dynafs.core.files import Version
from dynafs.core.ring.view import RingView
from dynafs.errors import DynafsError
from dynafs.local.ports import Store
from dynafs.objects.contents.files import ReplicatedFiles
from dynafs.objects.contents.references import all_chunk_ids


async def unlist_chunks(store: Store, files: ReplicatedFiles, view: RingView, key: bytes, version: Version) -> None:
    """Renew the local references of a version as its upload would. An error costs at most that alarm."""
    with suppress(DynafsError):
        async for chunk_ids in all_chunk_ids(files, key, version):
            ids = [piece_id for chunk_id in chunk_ids for piece_id in view.piece_ids(chunk_id)]
            await load_rows(partial(store.load_chunks, upload_id=version.upload_id), ids)
            references = [store.reference(piece_id, version.upload_id) for piece_id in ids]
            listed = [one for one in references if one is not None and one.was_listed]
            await asyncio.gather(
                *(store.confirm_reference(one.chunk_id, one.upload_id, one.key, keeps_release=True) for one in listed)
            )
