"""WHAT is a file? Pure.

Problem: describe one write of a file in one small record, whatever the file's size, from which a reader can compute the
chunks of any byte range.

Rule: a `Version` consists of a stamp, the file's properties, and either its bytes (small files, inline) or a
`Manifest`. For more than PAGE_CHUNKS chunks, the manifest lists pages, which are stored like chunks and list the
chunks' ids. So the record of a 1 TiB file stays small, and no list is ever rewritten. Names are the client's bytes:
never normalised, never used as file system paths.

Alternatives: one row per block under the file (Garage) is rewritten for every block. Manifests of any depth are not
needed: 8192 pages of 1024 chunks of 1 MiB are 8 TiB.
"""

from dynafs.core.files.manifest import Manifest
from dynafs.core.files.name import FileName
from dynafs.core.files.policy import BucketPolicy, StoredPolicy
from dynafs.core.files.version import Record, Version, VersionKind

__all__ = ["BucketPolicy", "FileName", "Manifest", "Record", "StoredPolicy", "Version", "VersionKind"]
