"""The command line of `tools/dev mutate`."""

import argparse
import os
import subprocess
import sys
from collections import Counter
from pathlib import Path

from tools import mutate
from tools.environment import BIN, LOCK_FILE, PYTHON, ROOT
from tools.mutate.diffs import diffs
from tools.mutate.sources import is_selected
from tools.mutate.workspace import functions_of, update, workspace_of

#: Installed at the first run, so that CI and other developers do without it.
MUTMUT = "mutmut==3.10.0"
SURVIVING = ("survived", "no tests")


def find_package(name: str) -> Path:
    """Return the folder, relative to the checkout, of a package such as `quorum` or `core/quorum`."""
    folders = sorted(one.parent.relative_to(ROOT) for one in ROOT.glob("dynafs/**/__init__.py"))
    parts = Path(name.replace(".", "/")).parts
    found = [one for one in folders if one.parts[-len(parts) :] == parts]
    if not found:
        raise argparse.ArgumentTypeError(f"dynafs has no package {name!r}")
    if len(found) > 1:
        raise argparse.ArgumentTypeError(f"{name!r} could be {' or '.join(map(str, found))}")
    return found[0]


def find_tests(name: str) -> str:
    """Return a path of tests relative to the checkout, so that it also holds in the copy."""
    path = (ROOT / name).resolve()
    if not path.exists() or not path.is_relative_to(ROOT / "tests"):
        raise argparse.ArgumentTypeError(f"{name!r} is no file or folder under tests/")
    return str(path.relative_to(ROOT))


def nearest_tests(package: Path) -> str:
    """Return the folder of tests that mirrors a package, or else the closest one above it."""
    mirror = Path("tests", *package.parts[1:])
    return next(str(one) for one in (mirror, *mirror.parents) if (ROOT / one).is_dir())


def unmatched_patterns(package: Path, patterns: list[str]) -> list[str]:
    """Return the patterns that select no function of a package."""
    names = [name for functions in functions_of(package).values() for name in functions]
    return [pattern for pattern in patterns if not any(is_selected(name, [pattern]) for name in names)]


def results(workspace: Path) -> dict[str, str]:
    """Return {mutant: its outcome so far}."""
    listed = subprocess.check_output([BIN / "mutmut", "results", "--all", "true"], cwd=workspace, text=True)
    return dict(line.strip().split(": ") for line in listed.splitlines() if "__mutmut_" in line)


def survivors(outcomes: dict[str, str]) -> list[str]:
    """Return the mutants that the tests passed or never reached."""
    return [name for name, outcome in outcomes.items() if outcome in SURVIVING]


def report(workspace: Path) -> None:
    """Print the counts, and write the change of each survivor to a file."""
    outcomes = results(workspace)
    path = workspace / "survivors.diff"
    path.write_text("".join(f"{line}\n" for line in diffs(workspace / "mutants", survivors(outcomes))))
    counts = ", ".join(f"{count} {outcome}" for outcome, count in Counter(outcomes.values()).most_common())
    print(f"{len(outcomes)} mutants: {counts}\nThe survivors are in {path}")


def main() -> None:
    """Run the mutants and report. Survivors are no failure, since some of them change no behaviour."""
    parser = argparse.ArgumentParser(
        prog="tools/dev mutate", description=mutate.__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("package", type=find_package, help="such as quorum or core/access")
    parser.add_argument("--survivors", action="store_true", help="run only the mutants that have survived")
    parser.add_argument("--tests", nargs="+", type=find_tests, metavar="PATH", help="default: the package's own tests")
    parser.add_argument("--only", nargs="+", default=[], metavar="NAME", help="modules, classes or functions; * works")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="mutants at once; default: one for each core")
    options = parser.parse_args()
    if options.jobs < 1:
        parser.error("--jobs must be at least 1")
    if unmatched := unmatched_patterns(options.package, options.only):
        parser.error(f"{options.package} has no function for {unmatched[0]!r}; write module.Class.method, or its start")

    install = ["pip", "install", "--quiet", "--python", PYTHON, "--constraints", str(LOCK_FILE), MUTMUT]
    subprocess.run([PYTHON, "-m", "uv", *install], check=True)
    workspace = workspace_of(options.package, options.only)
    update(workspace, options.package, options.tests or [nearest_tests(options.package)], options.only)
    names = survivors(results(workspace)) if options.survivors else []
    if options.survivors and not names:
        sys.exit("No survivor is recorded. Run without --survivors to test the mutants that have no result.")
    # Nodes and commands that the tests start must import the mutants too.
    environment = {**os.environ, "PYTHONPATH": str(workspace / "mutants")}
    # Each of mutmut's phases would compile the whole product again.
    environment.pop("PYTHONDONTWRITEBYTECODE", None)
    run = [PYTHON, "-P", str(ROOT / "tools/mutate/runner.py"), "run", "--max-children", str(options.jobs), *names]
    subprocess.run(run, cwd=workspace, env=environment, check=True)
    report(workspace)


if __name__ == "__main__":
    try:
        main()
    except subprocess.CalledProcessError as error:
        sys.exit(error.returncode)
    except KeyboardInterrupt:
        sys.exit("Stopped. The next run keeps the results so far.")
