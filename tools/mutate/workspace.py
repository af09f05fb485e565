"""The folder in which mutmut works on one package.

It holds the settings and the prepared package. Its subfolder `mutants` is a whole checkout, in which the tests run.
"""

import hashlib
import json
import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path

from tools.environment import ROOT
from tools.mutate.sources import SKIPPED_LINES, function_names, is_selected, prepared

PYTEST_ARGUMENTS = (
    *("-m", "everyday"),
    *("-p", "tools.mutate.plugin"),
    # These count calls or read the source, so they fail on mutmut's copy even without a mutant.
    *("--ignore", "tests/http/test_call_counts.py", "--ignore", "tests/suites/repository"),
    # mutmut runs pytest several times in one process, which causes warnings.
    *("-W", "default"),
    # pytest starts once for each mutant, so leave out what only explains a failure or slows the start.
    "--assert=plain",
    "--disable-plugin-autoload",
    *("-p", "pytest_asyncio.plugin", "-p", "pytest_timeout", "-p", "xdist.plugin", "-p", "_hypothesis_pytestplugin"),
    *("-p", "no:cacheprovider", "-p", "no:unraisableexception", "--no-summary"),
)


def workspace_of(package: Path, only: Sequence[str]) -> Path:
    """Return the folder of one selection of functions, since mutmut learns only once which tests reach them."""
    name = ".".join(package.parts)
    if only:
        name += "-" + hashlib.sha256(" ".join(sorted(only)).encode()).hexdigest()[:8]
    return ROOT / "build/mutate" / name


def functions_of(package: Path) -> dict[Path, list[str]]:
    """Return {module of a package: its functions, as `module.Class.method`}."""
    modules = (path.relative_to(ROOT) for path in (ROOT / package).rglob("*.py"))
    return {
        module: [_prefix_of(module, package) + name for name in function_names((ROOT / module).read_text())]
        for module in modules
    }


def update(workspace: Path, package: Path, tests: Sequence[str], only: Sequence[str]) -> None:
    """Bring the workspace up to date with the checkout. `package` and `tests` are relative to the checkout."""
    files = _checkout_files()
    _remove_deleted(workspace, files)
    patterns = only or ["*"]
    functions = functions_of(package)
    for name in files:
        if any(is_selected(function, patterns) for function in functions.get(name, ())):
            _write_if_changed(workspace / name, _prepared(name, package, patterns))
        else:
            _copy_if_changed(ROOT / name, workspace / "mutants" / name)
    settings = {
        "source_paths": [str(package)],
        "do_not_mutate_patterns": SKIPPED_LINES,
        "pytest_add_cli_args": PYTEST_ARGUMENTS,
        "pytest_add_cli_args_test_selection": tests,
        # Tests with real nodes hang in a fork of a process that has run such tests.
        "process_isolation": "forkserver",
        "use_git_change_detection": False,
        "track_dependencies": False,
        # An endless loop costs this many times the duration of its tests, plus one second.
        "timeout_multiplier": 6.0,
    }
    # mutmut looks here for changes to the tests.
    for name in files:
        if name.is_relative_to("tests"):
            _copy_if_changed(ROOT / name, workspace / name)
    section = "".join(f"{key} = {json.dumps(value)}\n" for key, value in settings.items())
    project = (ROOT / "pyproject.toml").read_text()
    _write_if_changed(workspace / "pyproject.toml", f"{project}\n[tool.mutmut]\n{section}")


def _prefix_of(module: Path, package: Path) -> str:
    return ".".join(module.relative_to(package).with_suffix("").parts) + "."


def _prepared(module: Path, package: Path, patterns: Sequence[str]) -> str:
    prefix = _prefix_of(module, package)
    return prepared((ROOT / module).read_text(), lambda name: is_selected(prefix + name, patterns))


def _checkout_files() -> set[Path]:
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    names = subprocess.check_output(command, cwd=ROOT, text=True).split("\0")
    return {Path(name) for name in names if (ROOT / name).is_file()}


def _remove_deleted(workspace: Path, files: set[Path]) -> None:
    """Remove the modules that the checkout no longer has. A deleted test would go on killing mutants."""
    for root in (workspace, workspace / "mutants"):
        for module in (*root.glob("dynafs/**/*.py"), *root.glob("tests/**/*.py")):
            if module.relative_to(root) not in files:
                module.unlink()


def _write_if_changed(path: Path, text: str) -> None:
    """Leave an unchanged file alone, since mutmut makes the mutants of a newer one again."""
    if not path.exists() or path.read_text() != text:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)


def _copy_if_changed(source: Path, target: Path) -> None:
    if not target.exists() or target.stat().st_mtime_ns != source.stat().st_mtime_ns:
        target.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy2(source, target)
