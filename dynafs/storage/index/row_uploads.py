"""The index from upload ids to the rows of noncurrent versions.

A chunk's reference names a file and an upload. The key of a row also contains the version's number, which is chosen
after the chunks are stored, so without this index a lookup would read all rows of the file.

Entries are stored in `node`, in the batch that writes the row: "row:", upload id in hex -> key of the row.
"""

from dynafs.files.name import ROWS_PREFIX
from dynafs.files.version import UPLOAD_ID_SIZE_BYTES
from dynafs.storage.disk import Batch, Index

_PREFIX = b"row:"
_ROWS = ROWS_PREFIX.encode()


def index_upload(batch: Batch, key: bytes, *, has_version: bool) -> None:
    """Add or remove the entry of a record, if that is a row."""
    if key.startswith(_ROWS):
        entry = _PREFIX + key[-2 * UPLOAD_ID_SIZE_BYTES :]
        if has_version:
            batch.put("node", entry, key)
        else:
            batch.delete("node", entry)


def row_of_upload(index: Index, upload_id: bytes) -> bytes | None:
    """Return the key of the row with the version from an upload, None if there is none."""
    return index.get("node", upload_entry(upload_id))


def upload_entry(upload_id: bytes) -> bytes:
    """Return the key of an upload's entry."""
    return _PREFIX + upload_id.hex().encode()
