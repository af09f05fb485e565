"""Files that were sent in parts: what their metadata keeps of the parts, so that clients can read single ones. Pure."""

from base64 import b64decode
from collections.abc import Sequence
from itertools import accumulate, groupby
from typing import NamedTuple

from dynafs.core.files import Version
from dynafs.core.files.ranges import ByteRange
from dynafs.core.files.version import (
    CHECKSUM_FIELDS,
    CHECKSUM_TYPE_FIELD,
    ETAG_DIGEST,
    PART_CHECKSUMS_FIELD,
    PARTS_FIELD,
    checksum_field,
)
from dynafs.http.s3.checksums import SIZES_BYTES, default_type, joined_checksum

#: Runs of parts with one size that a file's metadata lists; nearly all files have one or two.
PART_RUNS_MAX = 32
#: Parts whose checksums the metadata lists. Listings read the metadata of all files.
PART_CHECKSUMS_MAX = 32


class Part(NamedTuple):
    """A part of a multipart object.

    checksum: the part's checksum by the object's algorithm, in base64. It is empty if it was not kept.
    """

    number: int
    span: ByteRange
    checksum: str

    @property
    def size_bytes(self) -> int:
        """The size."""
        return self.span.stop - self.span.start


def described(parts: Sequence[Version], checksum_type: str) -> dict[str, str]:
    """Return the metadata of a file made of these parts: their sizes, and checksums if all of them have one.

    checksum_type: the one that the client wants, empty for Amazon's default of the algorithm.
    """
    runs = [(len([*equal]), size) for size, equal in groupby(part.size_bytes for part in parts)]
    found = {PARTS_FIELD: " ".join(f"{count}x{size}" for count, size in runs)} if len(runs) <= PART_RUNS_MAX else {}
    for algorithm in SIZES_BYTES:
        values = [part.metadata.get(checksum_field(algorithm), "") for part in parts]
        if not all(values):
            continue
        kind = checksum_type or default_type(algorithm)
        sizes = [part.size_bytes for part in parts]
        value = joined_checksum(algorithm, [b64decode(one) for one in values], sizes, kind)
        if value is not None:
            found |= {checksum_field(algorithm): value, CHECKSUM_TYPE_FIELD: kind}
            if len(values) <= PART_CHECKSUMS_MAX:
                found[PART_CHECKSUMS_FIELD] = " ".join(values)
        break
    return found


def is_multipart(version: Version) -> bool:
    """Return whether a file comes from an S3 multipart upload. One from a native upload counts as a single part."""
    return PARTS_FIELD in version.metadata or ("-" in version.etag and ETAG_DIGEST in version.metadata)


def parts_of(version: Version) -> list[Part] | None:
    """Return the parts of a file, one if it was not sent in parts; None if their sizes are not kept."""
    runs = version.metadata.get(PARTS_FIELD, "")
    checksums = version.metadata.get(PART_CHECKSUMS_FIELD, "").split()
    sizes = [int(size) for run in runs.split() for count, _, size in [run.partition("x")] for _ in range(int(count))]
    if not sizes:
        return None if is_multipart(version) else [Part(1, ByteRange(0, version.size_bytes), "")]
    stops = [*accumulate(sizes)]
    checksums += [""] * (len(sizes) - len(checksums))
    return [
        Part(number, ByteRange(stop - size, stop), checksum)
        for number, (stop, size, checksum) in enumerate(zip(stops, sizes, checksums, strict=True), 1)
    ]


def part_checksum(version: Version, part: Part) -> dict[str, str]:
    """Return the header field with the checksum of one part of a version, none if it is not kept."""
    fields = version.fields_in(CHECKSUM_FIELDS - {CHECKSUM_TYPE_FIELD}) if part.checksum else {}
    return dict.fromkeys(fields, part.checksum)
