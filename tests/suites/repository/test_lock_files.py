"""What gets installed is the same everywhere."""

import re
import tomllib

import pytest
from packaging.requirements import Requirement
from packaging.specifiers import SpecifierSet

from tools.lock import LOCK_FILES, ROOT

pytestmark = pytest.mark.everyday

PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]


@pytest.mark.parametrize("name", LOCK_FILES)
def test_lock_file_has_hashes_and_names_no_host(name: str) -> None:
    """It installs the same bytes from any package index."""
    text = (ROOT / name).read_text()
    packages = re.split(r"\n(?=\w)", text)[1:]
    assert len(packages) > 20
    assert [one.split()[0] for one in packages if "--hash=sha256:" not in one] == []
    assert not re.search(r"://|--index|--find-links", text)


def requirement(package: str) -> Requirement:
    return next(one for one in map(Requirement, PROJECT["dependencies"]) if one.name == package)


@pytest.mark.parametrize("package", ["aiohttp", "rocksdict"])
@pytest.mark.parametrize("name", LOCK_FILES)
def test_fresh_installation_gets_the_tested_version(name: str, package: str) -> None:
    """We rely on more than the public interface of these."""
    locked = re.search(rf"^{package}==(\S+)", (ROOT / name).read_text(), re.MULTILINE)[1]
    assert [one.version for one in requirement(package).specifier if one.operator in ("==", "<=")] == [locked]


def test_client_installs_on_a_python_that_rocksdict_has_no_wheels_for() -> None:
    assert "3.15.1" in SpecifierSet(PROJECT["requires-python"])
    marker = requirement("rocksdict").marker
    assert [marker.evaluate({"python_version": one}) for one in ("3.14", "3.15")] == [True, False]
