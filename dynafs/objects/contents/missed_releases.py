"""The releases that owners have missed, to be sent again. Otherwise a node that was off during a delete would keep its
chunks until the references are old, and no reclaim could free them. They are lost with this process."""

from collections.abc import Collection, Sequence

from dynafs.core.files.manifest import CHUNK_ID_SIZE_BYTES
from dynafs.core.files.version import UPLOAD_ID_SIZE_BYTES

#: For all nodes together: about 350,000 references.
MISSED_SIZE_BYTES_MAX = 16 << 20
_ROW_SIZE_BYTES = CHUNK_ID_SIZE_BYTES + UPLOAD_ID_SIZE_BYTES

#: (chunk id, upload id)
Row = tuple[bytes, bytes]


class MissedReleases:
    """Rows by node, packed."""

    def __init__(self) -> None:
        self._packed: dict[str, bytearray] = {}

    def add(self, node: str, rows: Sequence[Row]) -> None:
        """Keep rows for a node, if there is room."""
        if sum(map(len, self._packed.values())) < MISSED_SIZE_BYTES_MAX:
            self._packed.setdefault(node, bytearray()).extend(b"".join(map(b"".join, rows)))

    def nodes_among(self, members: Collection[str]) -> list[str]:
        """Return the members that have missed any, and forget the rows of other nodes."""
        self._packed = {node: packed for node, packed in self._packed.items() if packed and node in members}
        return list(self._packed)

    def take(self, node: str, limit: int) -> list[Row]:
        """Remove and return up to `limit` rows of a node."""
        packed = self._packed.get(node, bytearray())
        taken = bytes(packed[: limit * _ROW_SIZE_BYTES])
        del packed[: len(taken)]
        rows = (taken[start : start + _ROW_SIZE_BYTES] for start in range(0, len(taken), _ROW_SIZE_BYTES))
        return [(row[:CHUNK_ID_SIZE_BYTES], row[CHUNK_ID_SIZE_BYTES:]) for row in rows]
