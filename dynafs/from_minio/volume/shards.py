"""Reads the stored bytes of a version from the shards on its drives.

Each part is cut into blocks, and each block into data shards of equal length. For each block, a drive's file has a
hash and that drive's shard.
"""

import io
import os
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import BinaryIO, NamedTuple

from dynafs.from_minio.volume import highway_hash
from dynafs.from_minio.volume.model import Care, Unreadable, reason_of
from dynafs.from_minio.volume.reed_solomon import shard_from
from dynafs.from_minio.volume.xl_meta import Object


class Holding(NamedTuple):
    """What one drive has of a version. Drives can differ in the folder of its parts, and in whether it is inline.

    folder: the full path of the object's folder.
    inline: the inline shards in its xl.meta.
    """

    folder: str
    version: Object
    inline: Mapping[str, bytes]


class Shards:
    """The `StoredBytes` of a version in the layout `xl`."""

    has_hashes = True

    def __init__(self, version: Object, drives: Mapping[int, Holding]) -> None:
        """Take what each drive has of the version, by the drive's place."""
        self.part_sizes: Sequence[int] = version.stored_sizes or []
        self._version = version
        # A drive's own `EcIndex` is wrong after the object was copied onto itself.
        self._drives = dict(sorted((version.order[place] - 1, drive) for place, drive in drives.items()))
        self._problem = ""
        self.is_confirmed = False

    @property
    def first_files(self) -> list[str]:
        """The full paths of the data shards of its first part."""
        needed = list(self._drives.values())[: self._version.data_count]
        apart = [one for one in needed if "inline-data" not in one.version.internal]
        first = (self._version.part_numbers or [1])[0]
        return [f"{one.folder}/{one.version.folder_name}/part.{first}" for one in apart]

    def read(self, care: Care) -> Iterator[bytes]:
        """Yield the blocks. Raises Unreadable."""
        version = self._version
        self.is_confirmed = care is Care.HASHES
        for number, size_bytes in zip(version.part_numbers or (), version.stored_sizes or (), strict=True):
            with ExitStack() as stack:
                files = {shard: stack.enter_context(file) for shard, file in self._open(number)} if size_bytes else {}
                for start in range(0, size_bytes, version.block_size_bytes):
                    length = min(version.block_size_bytes, size_bytes - start)
                    yield self._block(files, start // version.block_size_bytes, length, care)

    def _open(self, part: int) -> Iterator[tuple[int, BinaryIO]]:
        for shard, (folder, version, shards) in self._drives.items():
            inline = shards.get(version.version_id) or shards.get(version.folder_name)
            path = Path(folder, version.folder_name, f"part.{part}")
            if inline and ("inline-data" in version.internal or not os.path.lexists(path)):
                yield shard, io.BytesIO(inline)
                continue
            try:
                yield shard, path.open("rb", buffering=0)
            except OSError as error:
                is_inline = "inline-data" in version.internal
                self._problem = f"{folder}/xl.meta has lost its contents" if is_inline else reason_of(error)

    def _block(self, files: Mapping[int, BinaryIO], index: int, length: int, care: Care) -> bytes:
        count = self._version.data_count
        hashes: dict[int, bytes] = {}
        shards: dict[int, bytes] = {}
        for number, file in files.items():
            if (care is not Care.NONE or len(shards) < count) and (found := self._shard(number, file, index, length)):
                hashes[number], shards[number] = found
        if care is Care.HASHES or (len(shards) > count and not self._parity_agrees(shards)):
            shards = self._intact(shards, hashes)
        if len(shards) < count:
            raise Unreadable(f"only {len(shards)} of the {count} shards that it needs are intact; {self._problem}")
        known = dict(list(shards.items())[:count])
        return b"".join(shard_from(known, number) for number in range(count))[:length]

    def _shard(self, number: int, file: BinaryIO, index: int, length: int) -> tuple[bytes, bytes] | None:
        """Return the hash and the shard of a block of this length, None if the drive lacks them."""
        count = self._version.data_count
        size_bytes = -(-length // count)
        try:
            file.seek(index * (highway_hash.SIZE_BYTES + -(-self._version.block_size_bytes // count)))
            found = file.read(highway_hash.SIZE_BYTES), file.read(size_bytes)
        except OSError as error:
            self._problem = f"{self._drives[number].folder}: {error.strerror}"
            return None
        if len(found[1]) < size_bytes:
            self._problem = f"a file in {self._drives[number].folder} is too short"
            return None
        return found

    def _intact(self, shards: dict[int, bytes], hashes: Mapping[int, bytes]) -> dict[int, bytes]:
        """Return the shards that match their hashes."""
        intact = {}
        for number, shard in shards.items():
            if highway_hash.highway_hash(shard) == hashes[number]:
                intact[number] = shard
            else:
                self._problem = f"a file in {self._drives[number].folder} is damaged"
        # A shard on the wrong drive has a right hash.
        if self._version.parity_count and not self._parity_agrees(intact):
            self.is_confirmed = False
        return intact

    def _parity_agrees(self, shards: Mapping[int, bytes]) -> bool:
        """Return whether there is a spare shard, and all spare ones follow from the others."""
        count = self._version.data_count
        known = dict(list(shards.items())[:count])
        return len(shards) > count and all(shard_from(known, number) == shard for number, shard in shards.items())
