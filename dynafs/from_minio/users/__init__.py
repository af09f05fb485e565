"""MinIO's users and service accounts as access keys.

They are translated here into a spec, which a node validates as a whole and applies idempotently.
`core.access.minio` translates its policies, and the report says where they have become narrower.

`tools/dev stress minio` compares the result with a real MinIO.

The import has these limits:

- The archive must be intact. It and each entry may have 16 MiB, and the resulting keys and policies 8 MiB. Otherwise
  nothing changes, and the exit code is 2.
- An id has 3 to 128 ASCII letters, digits and `_-.@+`, and does not begin with `.@+`. A secret has 8 to 128 ASCII
  characters. Any other key is skipped, and the exit code is 1.
- A key whose policy exceeds 20 KiB or 100 statements is denied everything.
- A service account's Allow is left out unless it fits into one statement with its parent's, which fails with an
  overlapping `NotResource`.
"""
