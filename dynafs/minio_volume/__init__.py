"""Reads the volumes that MinIO has written. It knows nothing of nodes, and never writes.

Problem: a volume may be somebody's only copy, and its drives may be missing, stale or damaged.

Rule: what cannot be read for certain is named, and never guessed. A version exists if enough drives agree on it
(`agreement`). Its contents count only once they match its ETag (`contents`).

    volume      opens the drives, and is what callers use
    drives      which drive is which, from format.json
    xl_tree     the objects of the layouts `xl` and `xl-single`; `fs_tree` has those of `fs`
    xl_meta     one drive's versions of an object
    shards      the stored bytes, from erasure-coded shards; with `reed_solomon` and `highway_hash`
    s2          decompression
    settings    the settings of buckets, users and the server; with `sealing`

Tested with volumes that the real MinIO writes (`tools/dev stress minio`), and with a seeded property test that damages
each kind of file.
"""

from dynafs.minio_volume.model import Care, Checksum, Entry, StoredVersion, Unreadable
from dynafs.minio_volume.volume import Volume

__all__ = ["Care", "Checksum", "Entry", "StoredVersion", "Unreadable", "Volume"]
