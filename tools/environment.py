"""The environment in .venv that `tools/dev` runs everything in. Needs Python's standard library only."""

import hashlib
import os
import re
import shutil
import subprocess
import sys
import sysconfig
import venv
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
VENV = Path(os.environ.get("DYNAFS_VENV", ROOT / ".venv"))
BIN = VENV / "bin"
PYTHON = str(BIN / "python")
LOCK_FILE = ROOT / "tools/requirements/dev.txt"
NODE_LOCK_FILE = ROOT / "tools/requirements/image.txt"
PIP = (PYTHON, "-m", "pip", "--quiet", "--disable-pip-version-check")
FAILED = "the installation failed; pip's messages are above"


def ensure_environment(*, is_for_nodes: bool = False) -> None:
    """Make .venv and install the locked packages, unless that was done for this pyproject.toml and lock file.

    is_for_nodes: the development tools are not needed. A later call adds them.
    """
    if not (3, 11) <= sys.version_info < (3, 15):  # any Python that is installed may run this
        sys.exit(f"tools/dev needs Python 3.11 to 3.14, this is {sys.version.split()[0]}")
    stamp = VENV / "installed-for"
    inputs = (ROOT / "pyproject.toml").read_bytes() + LOCK_FILE.read_bytes() + str(ROOT).encode()
    complete = hashlib.sha256(inputs).hexdigest()
    wanted = f"{complete} for nodes" if is_for_nodes else complete
    if stamp.exists() and stamp.read_text() in (wanted, complete):
        return
    print(f"installing into {VENV} (once)", file=sys.stderr)
    if not (BIN / "python").exists():
        create_environment()
    if is_for_nodes:
        install_node_packages()
    else:
        install_all_packages()
    if not run(*PIP, "install", "--no-deps", "--no-build-isolation", "--editable", str(ROOT)):
        sys.exit(FAILED)
    stamp.write_text(wanted)


def create_environment() -> None:
    """Make .venv, from the distribution's Python of this version if this one lacks profile-guided optimisation.

    The tests are bound by the processor, and such a build, which pyenv makes by default, is much slower.
    """
    distributed = f"/usr/bin/python{sysconfig.get_python_version()}"
    is_optimised = "--enable-optimizations" in (sysconfig.get_config_var("CONFIG_ARGS") or "")
    # Debian has ensurepip in a package of its own.
    if not is_optimised and os.path.exists(distributed) and run(distributed, "-c", "import ensurepip", is_silent=True):
        if run(distributed, "-m", "venv", str(VENV)):
            return
        shutil.rmtree(VENV / "bin", ignore_errors=True)
    venv.create(VENV, with_pip=True)


def install_node_packages() -> None:
    """Install the packages of the container image, and the one that links a checkout; exit when that fails."""
    if not pip_install(NODE_LOCK_FILE.read_text() + locked("editables")):
        sys.exit(FAILED)


def install_all_packages() -> None:
    """Install the locked packages; exit when that fails.

    uv takes seconds. It does not read pip's settings, so where these name the only package index, pip does the work.
    Both compile the packages now: where Python may not write bytecode, every command would compile them again.
    """
    uv = [PYTHON, "-m", "uv", "--quiet", "pip"]
    packages = ["install", "--require-hashes", "--requirement", str(LOCK_FILE)]
    has_uv = pip_install(locked("uv"))
    if not (has_uv and run(*uv, *packages, "--compile-bytecode", "--python", PYTHON, is_silent=True)):
        print("uv cannot install here; pip takes a minute or two", file=sys.stderr)
        if not run(*PIP, *packages):
            sys.exit(FAILED)


def locked(package: str) -> str:
    """Return a package's entry in the lock file, with its hashes."""
    return re.findall(rf"^{package}==.*(?:\n .*)+", LOCK_FILE.read_text(), re.MULTILINE)[0]


def pip_install(requirements: str) -> bool:
    """Install entries of a lock file; return whether that succeeded."""
    return run(*PIP, "install", "--require-hashes", "--requirement", "/dev/stdin", text=requirements)


def run(*command: str, text: str = "", is_silent: bool = False) -> bool:
    """Run a command with `text` as its input; return whether it succeeded. is_silent: show no errors."""
    errors = subprocess.DEVNULL if is_silent else None
    return subprocess.run(command, input=text, text=True, stderr=errors, check=False).returncode == 0
