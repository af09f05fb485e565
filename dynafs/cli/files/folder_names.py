"""The names in some folders, listed once and kept in a temporary file: those of a large bucket do not fit in memory."""

from collections.abc import Iterator, Sequence
from itertools import islice
from typing import IO

import msgspec

from dynafs.cli.files.folders import is_within, listed_at, listing_counter
from dynafs.client import DynafsClient
from dynafs.files import FileName

#: Names that are in memory at a time.
BATCH_NAMES = 10_000
#: A list up to this size needs no file, so that a full disk does not keep anyone from deleting.
UNSPOOLED_BYTES_MAX = 64 << 20


class FolderNames:
    """count, size_bytes: of the files. modified_unix_ms: of the latest."""

    def __init__(self, spool: IO[bytes]) -> None:
        """spool: an empty file."""
        self._spool = spool
        self.count = self.size_bytes = self.modified_unix_ms = 0

    async def find(self, client: DynafsClient, targets: Sequence[str]) -> None:
        """List the files, each once. Raises NotFound for a target without any, DynafsError, OSError."""
        with listing_counter() as count_one:
            for place, target in enumerate(targets):
                bucket = target.partition("/")[0]
                earlier = [one.partition("/")[2] for one in targets[:place] if one.partition("/")[0] == bucket]
                async for file in listed_at(client, target):
                    if any(is_within(file.path, path) for path in earlier):
                        continue
                    self._spool.write(msgspec.json.encode((bucket, file.path)) + b"\n")
                    self.count += 1
                    self.size_bytes += file.size_bytes
                    self.modified_unix_ms = max(self.modified_unix_ms, file.modified_unix_ms)
                    count_one()
        self._spool.flush()

    def __iter__(self) -> Iterator[FileName]:
        self._spool.seek(0)
        return (FileName(*msgspec.json.decode(line)) for line in self._spool)

    def batches(self) -> Iterator[list[FileName]]:
        """Yield the names in the order of the listings."""
        names = iter(self)
        while batch := list(islice(names, BATCH_NAMES)):
            yield batch
