"""The modules of the tools can be imported."""

import importlib
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]
#: They run in environments of their own: of schemathesis, of mutmut, and of clients for S3.
FOREIGN_MODULES = {
    ROOT / "tools/stress/api/formats.py",
    ROOT / "tools/mutate/runner.py",
    *(ROOT / "tools/stress/clients/scripts").glob("*.py"),
}


@pytest.mark.parametrize(
    "script", sorted({*(ROOT / "tools").rglob("*.py")} - FOREIGN_MODULES), ids=lambda path: path.stem
)
def test_tools_are_packages(script: Path) -> None:
    """Every module of tools can be imported by its full name, from anywhere, without running."""
    parts = script.relative_to(ROOT).with_suffix("").parts
    importlib.import_module(".".join(parts[:-1] if parts[-1] == "__init__" else parts))
