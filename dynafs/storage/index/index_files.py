"""The files of a closed index. CURRENT names the manifest, which lists the tables (*.sst); *.log has newer writes."""

from pathlib import Path

CURRENT_FILE = "CURRENT"


def data_files(index: Path) -> list[Path]:
    """Return the tables and logs."""
    return [*index.glob("*.sst"), *index.glob("*.log")]


def manifests(index: Path) -> list[Path]:
    """Return all manifests, the newest first."""
    return sorted(index.glob("MANIFEST-*"), key=lambda one: (len(one.name), one.name), reverse=True)


def current_manifest(index: Path) -> Path | None:
    """Return the manifest that CURRENT names, None if either is missing or CURRENT is damaged."""
    try:
        named = (index / CURRENT_FILE).read_bytes()
    except OSError:
        return None
    return next((one for one in manifests(index) if named == current_naming(one)), None)


def current_naming(manifest: Path) -> bytes:
    """Return the contents of a CURRENT file for a manifest."""
    return f"{manifest.name}\n".encode()
