"""Exports for tests. export.zip is a real one, of a MinIO with the USERS of tools/stress/migration/source.py."""

import json
import zipfile
from pathlib import Path

REAL = Path(__file__).with_name("export.zip")


def changed(folder, **changes):
    """Return the real export with entries added to its files, or files replaced by bytes, or removed by None."""
    path = folder / "changed.zip"
    with zipfile.ZipFile(REAL) as real, zipfile.ZipFile(path, "w", zipfile.ZIP_DEFLATED) as copy:
        for name in real.namelist():
            change = changes.get(Path(name).stem, {})
            if isinstance(change, dict):
                change = json.dumps(json.loads(real.read(name)) | change)
            if change is not None:
                copy.writestr(name, change)
    return path
