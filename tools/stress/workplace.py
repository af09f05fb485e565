"""A directory for a run with real nodes."""

import ctypes
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

PR_SET_CHILD_SUBREAPER = 36


@contextmanager
def workplace(name: str, keep: Path | None) -> Iterator[Path]:
    """Yield a directory, which is deleted afterwards unless it is `keep`. No process of a node outlives this run."""
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1)
    path = keep or Path(tempfile.mkdtemp(prefix=f"dynafs-{name}-"))
    try:
        yield path
    finally:
        if keep is None:
            shutil.rmtree(path, ignore_errors=True)
