"""MinIO's users, service accounts, groups and policies as those of dynafs.

They are translated here into a spec, which a node validates as a whole and applies idempotently. Policies keep their
text and MinIO's meaning, and the report says where they have become narrower.

`tools/dev stress minio` compares the result with a real MinIO.

The import has these limits:

- The archive must be intact. It and each entry may have 16 MiB, and the resulting keys and policies 8 MiB. Otherwise
  nothing changes, and the exit code is 2.
- An id has 3 to 128 ASCII letters, digits and `_-.@+/=`, and does not begin with `.@`. A secret has 8 to 256
  characters. Any other key is skipped, and the exit code is 1.
- So is a key beyond the limits of `core.access.teams`, and one that a skipped policy or group would have restricted.
"""
