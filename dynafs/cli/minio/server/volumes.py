"""A container's volumes. Data that misses them is lost with the container."""

import os
import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from dynafs.cli.minio.server.translation import Translation
from dynafs.config.file_systems import all_mounts, mount_of
from dynafs.launch.habits import UNUSED_VOLUME_VARIABLE
from dynafs.local.storage.directory import IDENTITY_FILE

#: Where our image keeps its data by default.
IMAGE_DATA = Path("/data")
#: Where Bitnami's image does.
BITNAMI_DATA = Path("/bitnami/minio/data")
_STORE_MARKERS = (IDENTITY_FILE, ".minio.sys")
_NOT_FOR_DATA = re.compile(r"^(/var)?/(dev|etc|proc|run|sys|tmp)\b|/\.|cert|conf|secret|\blog")


def follow_volume(found: Translation, directories: list[Path]) -> list[Path]:
    """Return the directories to use: a new store goes to the volume that Bitnami's image would use, if one is mounted.
    Tell the node of a volume that its data misses."""
    # Other set-ups use this variable for a path on the host, at which the container has no volume.
    meant = Path("/", found.left.get("MINIO_DATA_DIR", BITNAMI_DATA))
    unused = ""
    if directories == [IMAGE_DATA] and mount_of(meant).point in all_mounts().keys() - {Path("/"), IMAGE_DATA}:
        if not _has_store(IMAGE_DATA):
            found.take("MINIO_DATA_DIR")
            found.translated.append(f"the mounted volume, instead of {IMAGE_DATA} -> --data {meant}")
            return [meant]
        unused = str(meant)
    elif found.own("DYNAFS_DATA") == str(IMAGE_DATA) and any(map(_ends_with_container, directories)):
        unused = next(_unused_volumes(directories), "")
    if unused:
        found.variables[UNUSED_VOLUME_VARIABLE] = unused
        found.ignore(f"the volume {unused}", "the data is elsewhere, and may be lost with this container")
    return directories


def _has_store(folder: Path) -> bool:
    return any(os.path.lexists(folder / name) for name in _STORE_MARKERS)


def _ends_with_container(path: Path) -> bool:
    """Return whether a path is in the container's own file system, or in an anonymous volume."""
    mount = mount_of(path)
    return mount.point == Path("/") or bool(re.search(r"/[0-9a-f]{64}/_data$", mount.root))


def _unused_volumes(directories: list[Path]) -> Iterator[str]:
    """Yield the other writable volumes that are empty or hold a store."""
    used = {mount_of(one).point for one in directories}
    for point, mount in all_mounts().items():
        if point in used or "ro" in mount.options or _NOT_FOR_DATA.search(str(point)) or _ends_with_container(point):
            continue
        with suppress(OSError):  # a mounted file
            if _has_store(point) or all(entry.name == "lost+found" for entry in point.iterdir()):
                yield str(point)
