"""Keeps a position of the index with the segments, to tell an old image of everything else from a crash.

Both leave chunks in the segments that the index lacks, and the position file is part of the image. But only after a
restore does the index also lack the commit that followed those chunks. The times of files cannot show that, because a
restore may renew them.

The mark is an extended attribute of `segments/`, so that this folder holds nothing but segments. Errors are ignored:
some file systems and copying tools drop attributes, and without the mark no unindexed chunk is put down to a crash.
"""

import os
from contextlib import suppress
from pathlib import Path

import msgspec

from dynafs.ports.progress import Position

_ATTRIBUTE = "user.dynafs.position"


def read_mark(segments: Path) -> Position | None:
    """Return the mark of a folder of segments, None if it has none."""
    with suppress(OSError, UnicodeDecodeError, msgspec.DecodeError):
        return msgspec.json.decode(os.getxattr(segments, _ATTRIBUTE), type=Position)
    return None


def write_mark(segments: Path, position: Position) -> None:
    """Replace the mark, without a sync."""
    try:
        os.setxattr(segments, _ATTRIBUTE, msgspec.json.encode(position))
    except OSError:
        # An outdated mark would vouch for an outdated index.
        with suppress(OSError):
            os.removexattr(segments, _ATTRIBUTE)
