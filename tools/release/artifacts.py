"""The files of a release, and the receipts that say which of them passed their test on which architecture.

Files are built, tested and published on different machines. A receipt holds the SHA-256 of the file that was tested,
so that no other one can be published in its place.
"""

import hashlib
import platform
from dataclasses import dataclass
from pathlib import Path

from tools.release.commands import ReleaseError

#: {what Linux calls a processor: what Docker calls it}
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
#: The Dockerfile's targets that are published. The default one has no name.
TARGETS = ("", "minio")


def own_architecture() -> str:
    """Return this machine's architecture, the only one that it builds and tests for."""
    if platform.machine() not in ARCHITECTURES:
        raise ReleaseError(f"releases are built on {' and '.join(ARCHITECTURES)}, not on {platform.machine()}")
    return ARCHITECTURES[platform.machine()]


def image_tag(*parts: str) -> str:
    """Join a version, a target and an architecture, as far as they are given: `1.2.0-minio-arm64`."""
    return "-".join(filter(None, parts))


@dataclass(frozen=True)
class Artifacts:
    """The files of one version, in one folder."""

    folder: Path
    version: str

    @property
    def wheel(self) -> Path:
        """The wheel, which is the same for all architectures."""
        return self.folder / f"dynafs-{self.version}-py3-none-any.whl"

    def image(self, target: str, architecture: str) -> Path:
        """Return the archive of an image, as `docker save` writes it."""
        return self.folder / f"image-{image_tag(self.version, target, architecture)}.tar"

    def require_tested(self) -> None:
        """Refuse unless every file has passed on each of its architectures, and has not changed since."""
        found = []
        for architecture in ARCHITECTURES.values():
            for file in (self.wheel, *(self.image(target, architecture) for target in TARGETS)):
                receipt = _receipt(file, architecture)
                if not file.exists():
                    found.append(f"{file.name} is missing")
                elif not receipt.exists():
                    found.append(f"{file.name} has not passed its test on {architecture}")
                elif receipt.read_text() != _digest(file):
                    found.append(f"{file.name} is not the file that was tested on {architecture}")
        if found:
            raise ReleaseError("\n".join([*dict.fromkeys(found), "nothing was published"]))


def begin_test(file: Path, architecture: str) -> None:
    """Withdraw the receipt of an earlier test, so that a failure leaves none."""
    if not file.exists():
        raise ReleaseError(f"{file} is missing; build it first")
    _receipt(file, architecture).unlink(missing_ok=True)


def record_test(file: Path, architecture: str) -> None:
    """Write the receipt for a file that has passed."""
    _receipt(file, architecture).write_text(_digest(file))
    print(f"ok: {file.name} has passed on {architecture}", flush=True)


def _receipt(file: Path, architecture: str) -> Path:
    return file.with_name(f"{file.name}.tested-on-{architecture}")


def _digest(file: Path) -> str:
    with file.open("rb") as stream:
        return hashlib.file_digest(stream, "sha256").hexdigest()
