"""The import of MinIO's volume into a new store.

Problem: the volume may be somebody's only copy, the import may take hours, and whoever runs it may want to go back.

Rule: MinIO's files are only read. The import is all or nothing: the store serves no client until its state says that it
is complete, and every start resumes it. What cannot be carried stops it, unless the operator has agreed to go without.

One node does the work (`job`), so that health checks are answered and the console shows the progress. It first walks
the volume (`survey`), which finds what must be refused and how much space is needed (`room`). It then creates the keys
(`server_plan`) and buckets, copies the versions (`versions`, `copying`), and sets the buckets' rules last (`buckets`).
A resumed import keeps no journal: it asks the store what is there. Every version and file ends in one class of the
report (`accounts`).

The state (`state`) has a fingerprint of the volume, by which a later start notices that MinIO has changed something
(`changes`). The `ledger` has the versions that were carried; for a store of release 1.1.0, `first_import` retraces it.

MinIO's files go in two steps that check each other. A `verification` compares what the reader sees with the store. The
`removal` finds the files by a walk of its own, and deletes only those that the verification has released.

Alternatives: serving MinIO's files in place would tie every request to a second format, and leave no way back once an
object is written.

Tested by tests/from_minio and tests/suites/minio_import, and with the oldest and newest real MinIO by
`tools/dev stress minio`, also `--random`.
"""
