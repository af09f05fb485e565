"""The published wheel, built from this checkout."""

import re
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]


@pytest.fixture(scope="module")
def names(tmp_path_factory: pytest.TempPathFactory) -> set[str]:
    """Names of the files in the wheel."""
    folder = tmp_path_factory.mktemp("dist")
    command = [sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", folder]
    subprocess.run(command, cwd=ROOT, check=True, capture_output=True)
    (wheel,) = folder.glob("dynafs-*.whl")
    return set(zipfile.ZipFile(wheel).namelist())


def test_wheel_has_the_package_and_nothing_else(names: set[str]) -> None:
    """No tests, no tools, no settings of this checkout."""
    assert {name.split("/")[0].partition("-")[0] for name in names} == {"dynafs"}


def test_wheel_has_no_test_code(names: set[str]) -> None:
    """The simulator and whatever imports a test library stay in the source tree."""
    assert [name for name in names if name.startswith("dynafs/sim/") or re.search(r"test.*\.py", name)] == []
    for name in names & {str(path.relative_to(ROOT)) for path in (ROOT / "dynafs").rglob("*.py")}:
        text = (ROOT / name).read_text()
        assert not any(f"import {module}" in text for module in ("pytest", "hypothesis", "greenlet", "dynafs.sim")), (
            name
        )


def test_wheel_has_no_program_and_nothing_under_the_agpl(names: set[str]) -> None:
    """MinIO's client is only in the Dockerfile's target minio."""
    for name in sorted(names):
        if name.startswith("dynafs/"):
            contents = (ROOT / name).read_bytes()
            assert not contents.startswith(b"\x7fELF"), name
            assert b"gnu affero general public license" not in contents.lower(), name


def test_wheel_has_types_and_documentation(names: set[str]) -> None:
    """Type checkers of users, and readers without the repository, find what they need."""
    pages = {str(path.relative_to(ROOT)) for path in (ROOT / "dynafs").rglob("*.md")}
    assert pages | {"dynafs/py.typed"} <= names
