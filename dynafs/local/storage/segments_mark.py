"""Keeps a position of the index with the segments, to tell an old image of everything else from a crash.

Both leave chunks in the segments that the index lacks, and the position file is part of the image. But only after a
restore does the index also lack the commit that followed those chunks. The times of files cannot show that, because a
restore may renew them.

The mark is an extended attribute of `segments/`, so that this folder holds nothing but segments. Errors are ignored:
some file systems and copying tools drop attributes, and without the mark no unindexed chunk is put down to a crash.

An image may include that folder without its files, and a restore then resets the attribute. So each append copies the
mark to the segment with the highest number.
"""

import os
from contextlib import suppress
from pathlib import Path

import msgspec

from dynafs.local.ports.progress import Position
from dynafs.local.storage.disk import segment_name

_ATTRIBUTE = "user.dynafs.position"


def read_mark(segments: Path, last_number: int) -> Position | None:
    """Return the mark of a folder of segments, None if it has none.

    last_number: the highest segment number that the position file knows.
    """
    of_folder = _mark_of(segments)
    of_file = _mark_of(segments / segment_name(last_number))
    # The mark of another run may be from before a loss that was accepted since.
    if of_folder is None or of_file is None or of_file.run != of_folder.run:
        return of_folder
    return of_file if of_file.commits > of_folder.commits else of_folder


def _mark_of(path: Path) -> Position | None:
    with suppress(OSError, UnicodeDecodeError, msgspec.DecodeError):
        return msgspec.json.decode(os.getxattr(path, _ATTRIBUTE), type=Position)
    return None


def write_mark(path: Path | str, position: Position) -> None:
    """Replace the mark of the folder or of a segment, without a sync."""
    try:
        os.setxattr(path, _ATTRIBUTE, msgspec.json.encode(position))
    except OSError:
        # An outdated mark would vouch for an outdated index.
        with suppress(OSError):
            os.removexattr(path, _ATTRIBUTE)
