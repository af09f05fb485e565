"""What MinIO's policies mean, expressed under Amazon's rules.

Problem: both stores accept the same JSON, but MinIO checks other actions for some requests, and applies a bucket's
policy only to *strangers*, the callers without a key. The same text can therefore allow more in dynafs.

Rule: a statement is rewritten so that it holds for the same requests. Where that is impossible, an Allow gets narrower
and a Deny wider, with a note. The policies of users are translated once, at their import. Those of buckets keep their
text, since programs read it and put it again: the bucket gets a *mark* instead, by which `marks` compiles each policy.

Alternatives: a second evaluator would have to repeat every rule about sessions, ACLs and early checks.

Tested by examples in tests/core/access/minio, and against the real MinIO in tests/suites/minio_import.
"""
