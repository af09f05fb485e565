"""Builds the load generator from its Go sources."""

import hashlib
import sys
from pathlib import Path
from shutil import which

from tools.bench.deployed.programs import run
from tools.bench.peers.results import CaseFailed
from tools.stress.clients.installation import SYSTEM_PATH, Missing

SOURCES = Path(__file__).with_name("generator")
#: Where Debian installs Go libraries.
GOPATH = Path("/usr/share/gocode")


def built_generator(folder: Path) -> Path:
    """Return the generator, which is built into the folder whenever its sources are new. Raises Missing."""
    digest = hashlib.sha256(b"".join(path.read_bytes() for path in sorted(SOURCES.glob("*.go"))))
    program = folder / f"mixed-generator-{digest.hexdigest()[:12]}"
    if not program.exists():
        _build(program)
    return program


def _build(program: Path) -> None:
    if which("go", path=SYSTEM_PATH) is None or not (GOPATH / "src/github.com/minio/minio-go/v7").is_dir():
        raise Missing("the load generator needs Debian's golang-go and golang-github-minio-minio-go-v7-dev")
    print("building the load generator", file=sys.stderr)
    program.parent.mkdir(parents=True, exist_ok=True)
    environment = {
        "PATH": SYSTEM_PATH,
        "GOPATH": str(GOPATH),
        "GOCACHE": str(program.with_name("go-cache")),
        # Without modules, Go uses Debian's libraries and downloads nothing.
        "GO111MODULE": "off",
        "CGO_ENABLED": "0",
    }
    # An interrupted build must not leave half a program under the final name.
    draft = program.with_suffix(".draft")
    try:
        run(["go", "build", "-o", str(draft), "."], environment, SOURCES)
    except CaseFailed as error:
        raise Missing(f"the load generator could not be built: {error}") from None
    draft.replace(program)
