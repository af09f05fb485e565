"""A secondary index that finds a noncurrent version of a file by the id of the upload that created it.

The rows here are those of noncurrent versions. A chunk's reference names only a file and an upload. The key of a row
also contains the version's number, which is chosen after the chunks are stored, so without this index a lookup would
read all rows of the file.

Entries are stored in the column family `node`, in the batch that writes the row. Their key is "row:" and the upload id
in hex, and their value is the key of the row.
"""

from dynafs.core.files.name import ROWS_PREFIX
from dynafs.core.files.version import UPLOAD_ID_SIZE_BYTES
from dynafs.local.storage.disk import Batch, Index

_PREFIX = b"row:"
_ROWS = ROWS_PREFIX.encode()


def index_upload(batch: Batch, key: bytes, *, has_version: bool) -> None:
    """Add or remove the entry for the record with this key. Records other than rows are ignored.

    has_version: whether the record holds a version after this batch. If not, its entry is removed.
    """
    if key.startswith(_ROWS):
        upload_id_hex = key[-2 * UPLOAD_ID_SIZE_BYTES :]
        entry = _PREFIX + upload_id_hex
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
