"""Lists directories. `Path.glob` returns nothing for one that it cannot open, which would pass for lost data."""

from pathlib import Path


def files_in(directory: Path, prefix: str = "", suffix: str = "") -> list[Path]:
    """Return the entries whose names begin and end like this, none if there is no such directory. Raises OSError."""
    try:
        return [one for one in directory.iterdir() if one.name.startswith(prefix) and one.name.endswith(suffix)]
    except (FileNotFoundError, NotADirectoryError):
        return []
