"""A large package says in its docstring where to look."""

import ast
import re
from pathlib import Path

import pytest

from tools.reference.pages import ROOT

pytestmark = pytest.mark.everyday

UNMAPPED_MODULES_MAX = 40


def modules_of(package: Path) -> list[str]:
    return sorted(
        [path.stem for path in package.glob("[!_]*.py")] + [path.parent.name for path in package.glob("*/__init__.py")]
    )


LARGE = [
    path.parent
    for path in sorted(ROOT.glob("dynafs/**/__init__.py"))
    if len(modules_of(path.parent)) > UNMAPPED_MODULES_MAX and not path.is_relative_to(ROOT / "dynafs/sim/scenarios")
]


@pytest.mark.parametrize("package", LARGE, ids=lambda path: path.name)
def test_map_names_every_module_once(package):
    docstring = ast.get_docstring(ast.parse((package / "__init__.py").read_text()))
    topics = docstring.partition("Map:\n\n")[2].partition("\n\n")[0]
    assert sorted(re.findall(r"`(\w+)`", topics)) == modules_of(package)
