"""Recognizes equal versions with as few reads as possible: by size, then by ETag, and only then by contents."""

from collections import Counter, defaultdict
from collections.abc import Hashable, Mapping

from dynafs.mirror.context import Context
from dynafs.mirror.ledger import Origin
from dynafs.mirror.pairing import Prints
from dynafs.mirror.s3.attributes import head, md5_in, metadata_in
from dynafs.mirror.s3.download import hash_contents
from dynafs.mirror.s3.folder import Entry, Folder, digest_of


def fingerprints(
    context: Context, origins: Mapping[Entry, Origin], originals: list[Entry], copies: list[Entry]
) -> tuple[Prints, Prints]:
    """Return values that are equal for versions with equal contents and metadata, and for all delete markers."""
    origin = None if context.has_history else origins.get(copies[0])
    if origin and originals[0].etag not in (origin.etag, copies[0].etag):
        return ["changed"], ["outdated"]  # copying it costs no more than comparing it
    ours, theirs = _etags_by_size(originals), _etags_by_size(copies)
    # Different ETags prove nothing: they also depend on part sizes, encryption and the store.
    etags_suffice = {size: ours[size] <= theirs[size] or theirs[size] <= ours[size] for size in ours if size in theirs}

    def fingerprint(folder: Folder, entry: Entry) -> Hashable:
        if entry.is_marker:
            return None
        if entry.size_bytes not in etags_suffice:
            return entry.size_bytes
        headers = head(folder, entry)
        if etags_suffice[entry.size_bytes]:
            contents = entry.etag
        else:
            contents = md5_in(headers) or hash_contents(folder, entry, "md5")
        return digest_of((entry.size_bytes, contents, metadata_in(headers)))

    return [fingerprint(context.source, one) for one in originals], [fingerprint(context.target, one) for one in copies]


def _etags_by_size(entries: list[Entry]) -> dict[int, Counter[str]]:
    found = defaultdict[int, Counter[str]](Counter)
    for entry in entries:
        if not entry.is_marker:
            found[entry.size_bytes][entry.etag] += 1
    return found
