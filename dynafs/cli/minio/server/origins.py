"""The CORS origins that MinIO has stored. They become a remembered setting, which every other source overrides."""

import json
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from dynafs.cli.minio.server.credentials import root_in
from dynafs.cli.minio.server.translation import Translation
from dynafs.errors import StoreRefused
from dynafs.from_minio.importing.server_plan import Root, stored_origins
from dynafs.from_minio.importing.state import read_state
from dynafs.from_minio.volume import Unreadable, Volume
from dynafs.launch.imported import GivenDirectories
from dynafs.launch.managed import KEPT_FILE, ManagedDirectory

_VARIABLE = "DYNAFS_S3_ALLOWED_ORIGINS"


def translate_origins(found: Translation, stores: Sequence[Path]) -> None:
    """As on MinIO, a variable overrides the stored origins, and without either, all pages may use S3."""
    origins = carry_origins(stores, root_in(found))
    if origins is not None and not found.own(_VARIABLE):
        found.set("MinIO's stored cors_allow_origin", _VARIABLE, json.dumps(origins))
    found.default(_VARIABLE, "*")


def carry_origins(stores: Sequence[Path], root: Root) -> list[str] | None:
    """Make an imported store remember its origins, and return them; None if MinIO had no limit.

    A node reads its settings before it imports, so this comes first. Raises StoreRefused, OSError.
    """
    imported = GivenDirectories(stores).imported
    if (state := read_state(imported)) is None:
        return None
    directories = [ManagedDirectory(store) for store in imported]
    origins = None
    drives = [store.absolute().parent for store in imported] if state.is_in_place else state.paths
    if state.server is None or not state.has_served:  # release 1.1.0 has carried none
        with suppress(Unreadable):  # the import reports it
            volume = Volume(drives)
            if state.source is None or state.source.deployment == volume.layout.deployment:
                origins = stored_origins(volume, root)
                for directory in directories if origins is None and state.source else ():
                    _forget_origins(directory)
    for directory in directories:
        if origins is None:
            with suppress(StoreRefused, OSError):  # a machine runs without a failing disk
                origins = directory.kept().get("s3", {}).get("allowed_origins")
    for directory in () if origins is None else directories:
        try:
            directory.keep({"s3": {"allowed_origins": origins}})
        except (StoreRefused, OSError):
            if state.phase == "importing" and directory is directories[0]:  # a complete store starts on a full disk
                raise
    return origins


def _forget_origins(directory: ManagedDirectory) -> None:
    """MinIO has lifted its limit since an earlier pass."""
    kept = directory.kept()
    if kept.get("s3", {}).pop("allowed_origins", None) is not None:
        directory.write_json(KEPT_FILE, kept)
