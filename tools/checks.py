"""`tools/dev test`: the checks every change has to pass. `tools/dev fix`: corrects what a tool can correct."""

import os
import shutil
import subprocess
import sys
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
BIN = Path(sys.executable).parent
#: The tools that have complete type annotations. New ones belong here.
TYPED_TOOLS = (
    "tools/bench/breadth",
    "tools/bench/calls.py",
    "tools/stress/retries",
    "tools/bench/garage_cluster.py",
    "tools/bench/disks",
    "tools/bench/failures",
    "tools/bench/figures",
    "tools/bench/first_object.py",
    "tools/bench/links",
    "tools/stress/memory.py",
    "tools/bench/minio_cluster.py",
    "tools/bench/minio_import.py",
    "tools/bench/minio_switch.py",
    "tools/bench/mixed",
    "tools/bench/peers",
    "tools/bench/programs.py",
    "tools/bench/scale",
    "tools/bench/sizing.py",
    "tools/bench/cluster_size.py",
    "tools/bench/counted_cluster.py",
    "tools/bench/deployed",
    "tools/bench/find.py",
    "tools/bench/growth.py",
    "tools/bench/policies.py",
    "tools/bench/sessions.py",
    "tools/bench/shared",
    "tools/bench/teams.py",
    "tools/bench/trash.py",
    "tools/bench/versions.py",
    "tools/stress/clients/programs/encryption.py",
    "tools/stress/clients/programs/mc.py",
    "tools/stress/clients/programs/pgbackrest.py",
    "tools/stress/clients/programs/terraform_aws.py",
    "tools/stress/clients/programs/versions.py",
    "tools/stress/clients/recipes.py",
    "tools/stress/dependencies.py",
    "tools/stress/deploy",
    "tools/stress/private_network.py",
    "tools/stress/accidents",
    "tools/stress/coding.py",
    "tools/stress/coding_load.py",
    "tools/stress/dead_disk",
    "tools/stress/disks",
    "tools/stress/links",
    "tools/stress/minio_compose",
    "tools/stress/mixed_load.py",
    "tools/stress/quick_rekey",
    "tools/stress/restarts.py",
    "tools/stress/setup",
    "tools/stress/upgrade_formats.py",
    "tools/stress/upgrade_history.py",
    "tools/stress/undo.py",
    "tools/stress/churn.py",
    "tools/stress/events.py",
    "tools/stress/migration",
    "tools/mutate",
    "tools/reference/surface.py",
    "tools/release",
    "tools/stress/round_trip",
)
#: These take a second, so that their failure is worth stopping for.
QUICK_CHECKS = (("ruff", "format", "--check", "."), ("ruff", "check", "."))
#: These run beside the tests. One run of mypy checks the package once for itself and for the tools.
SLOW_CHECKS = (
    ("mypy", "--strict", "--explicit-package-bases", "--follow-imports=silent", "dynafs", *TYPED_TOOLS),
    ("lint-imports",),
)
#: More processes than cores: most tests wait for nodes, disks or timers now and then. But each one collects all tests,
#: which counts in a short run.
CORES = len(os.sched_getaffinity(0))
WORKERS, EVERYDAY_WORKERS = min(2 * CORES + 1, 16), min(CORES + 1, 16)
TESTS = ("python", "-m", "pytest", "--dist", "loadgroup", "--no-loadscope-reorder")
FIXES = (("ruff", "check", "--fix", "."), ("ruff", "format", "."))
#: Checks the types that comments in the console's modules give (JSDoc).
TYPESCRIPT = ("npx", "--yes", "--package", "typescript@7.1.2", "tsc")


def run_all(commands: tuple[tuple[str, ...], ...]) -> int:
    """Run commands of the environment; stop at the first that fails and return its exit code."""
    for command in commands:
        print("$", *command, flush=True)
        if code := subprocess.run([BIN / command[0], *command[1:]], cwd=ROOT, check=False).returncode:
            return code
    return 0


def compile_code(*, with_all_tests: bool) -> None:
    """Write bytecode once, instead of in every worker and node. Errors are left for the tests to report."""
    if any(ROOT.glob("tests/core/wire/__pycache__/*pytest*")):
        return
    tier = () if with_all_tests else ("--everyday",)
    for arguments in (("compileall", "-q", "dynafs"), ("pytest", "--collect-only", *tier)):
        subprocess.run([sys.executable, "-m", *arguments], cwd=ROOT, capture_output=True, check=False)


def run_tests(*arguments: str) -> int:
    """Run the everyday tests, all with `--all`, or those at the paths among the arguments; return the exit code."""
    is_short = not {"--all", "--changed", "--record"}.intersection(arguments)
    workers = ("--numprocesses", str(EVERYDAY_WORKERS if is_short else WORKERS))
    tier = () if "--all" in arguments else ("--everyday",)
    return run_all(((*TESTS, *workers, *tier, *(one for one in arguments if one != "--all")),))


def run_slow_checks() -> tuple[int, str]:
    """Return the greatest exit code of the checks, and their output."""
    commands = [(str(BIN / name), *arguments) for name, *arguments in SLOW_CHECKS]
    code, output = 0, ""
    if shutil.which("npx") and not _captured((*TYPESCRIPT, "--version")).returncode:
        commands.append((*TYPESCRIPT, "--project", "dynafs/http/page/jsconfig.json"))
    else:
        output = "the types of the console are not checked: that takes Node, and TypeScript from npm\n"
    for command in commands:
        done = _captured(command)
        name = "tsc" if "tsc" in command else Path(command[0]).name
        output += f"$ {name}\n{done.stdout}" if done.returncode else f"{name} has passed\n"
        code = max(code, abs(done.returncode))
    return code, output


def _captured(command: Sequence[str]) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)


def main(name: str, *arguments: str) -> int:
    """Run `test`, whose arguments go to pytest, or `fix`."""
    if name == "fix":
        return run_all(FIXES)
    if code := run_all(QUICK_CHECKS):
        return code
    # Else each node of an earlier release would compile it again.
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    with ThreadPoolExecutor() as pool:
        checks = pool.submit(run_slow_checks)
        compile_code(with_all_tests="--all" in arguments)
        tests_code = run_tests(*arguments)
    checks_code, output = checks.result()
    print(output, end="")
    return tests_code or checks_code


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
