"""Mirroring between two S3 endpoints, with history. It needs the extra `mirror`.

Problem: S3 lets no client choose a version's id or time, and every PUT adds a version. After a crash or a lost
response, the mirror has to find out which versions the target already has.

Rule: the two listings are the truth. A pass lists both sides to the end, pairs the versions of each key (`pairing`),
and appends the missing ones, oldest first (`file`). A write is never retried blindly: the key is listed and paired
again. Versions pair up by contents, metadata and order; the local `ledger` remembers pairs, which saves those reads.

A write counts only for what the target then shows: `version` reads copies back, and `listed` lists the target again.
Old versions that cannot be copied are left out (`omissions`), so that they hold back no later one.

Alternatives: the source's version id in each copy's metadata would change that metadata, does not work for delete
markers, and means nothing after a restore. A journal that must not be lost would be lost with the site.

Tested: pairing on random histories, the command between real nodes, with lost responses and kill -9 (tests/mirror).
"""
