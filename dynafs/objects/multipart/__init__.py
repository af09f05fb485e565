"""How does a large file arrive in parts?

Problem: an upload of hours outlives connections, clients and nodes, and its parts come in any order, several at a time,
some of them twice.

Rule: each part is stored like a file, in a bucket that no client can name (`upload_sessions`). Completing an upload
chooses the parts (`part_choice`), reads their lists of chunks (`stored_parts`) and makes one version of them
(`joining`); no contents are copied. The upload's record (`upload_records`) decides between a completion and an abort
(`arbiter`). `open_uploads` lists what is not complete yet, and `incomplete_uploads` adds sizes and ages.

Alternatives: a node that remembers an upload in memory loses it when it stops; one record that lists all parts is
rewritten for each of them.

Tested through HTTP on in-process clusters, in the simulator, and with clients of the S3 API.
"""
