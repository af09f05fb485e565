"""Manifests list the chunks of a file."""

from collections.abc import Sequence

import msgspec

from dynafs.core.files.layout import Layout, Run, one_part
from dynafs.errors import RemoteProtocolError

CHUNK_ID_SIZE_BYTES = 32
#: Maximum number of chunk ids in a manifest or page: 32 KiB of ids, small enough for a record.
PAGE_CHUNKS = 1024
#: Maximum number of pages of a manifest: 256 KiB of ids.
PAGES_MAX = 8192
#: Maximum number of chunks of a file: 8 TiB in chunks of 1 MiB.
FILE_CHUNKS_MAX = PAGES_MAX * PAGE_CHUNKS


class Manifest(msgspec.Struct, frozen=True, array_like=True):
    """Lists the chunks of one version.

    chunk_size_bytes: size of every chunk except the last of each part, which can be shorter.
    ids: concatenated 32-byte ids of the chunks, or if `paged`, of the pages that list them.
    runs: the parts, see `Layout`; empty if the file is one part.
    """

    chunk_size_bytes: int
    ids: bytes
    paged: bool = False
    runs: tuple[Run, ...] = ()

    def layout(self, size_bytes: int) -> Layout:
        """Return where the chunks begin in a version of this size."""
        return Layout(self.chunk_size_bytes, self.runs) if self.runs else one_part(self.chunk_size_bytes, size_bytes)

    def listed(self) -> tuple[bytes, ...]:
        """Return the ids in the manifest, of chunks or of pages."""
        return split_ids(self.ids)


def split_ids(ids: bytes) -> tuple[bytes, ...]:
    """Return the 32-byte ids. Raises RemoteProtocolError if the length is not a multiple of 32."""
    if len(ids) % CHUNK_ID_SIZE_BYTES:
        raise RemoteProtocolError(f"a list of chunk ids has {len(ids)} bytes, not a multiple of 32")
    return tuple(ids[i : i + CHUNK_ID_SIZE_BYTES] for i in range(0, len(ids), CHUNK_ID_SIZE_BYTES))


def plan_pages(ids: Sequence[bytes]) -> list[bytes]:
    """Return the pages (concatenated ids) for these chunks; empty if they fit into the manifest."""
    if len(ids) <= PAGE_CHUNKS:
        return []
    return [b"".join(ids[i : i + PAGE_CHUNKS]) for i in range(0, len(ids), PAGE_CHUNKS)]
