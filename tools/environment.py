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


def ensure_environment() -> None:
    """Make .venv and install the locked packages, unless that was done for this pyproject.toml and lock file."""
    if not (3, 11) <= sys.version_info < (3, 15):  # any Python that is installed may run this
        sys.exit(f"tools/dev needs Python 3.11 to 3.14, this is {sys.version.split()[0]}")
    stamp = VENV / "installed-for"
    inputs = (ROOT / "pyproject.toml").read_bytes() + LOCK_FILE.read_bytes() + str(ROOT).encode()
    wanted = hashlib.sha256(inputs).hexdigest()
    if stamp.exists() and stamp.read_text() == wanted:
        return
    print(f"installing into {VENV} (once)", file=sys.stderr)
    if not (BIN / "python").exists():
        create_environment()
    install()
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


def install() -> None:
    """Install the locked packages and this checkout; exit when that fails.

    uv takes seconds. It does not read pip's settings, so where these name the only package index, pip does the work.
    Both compile the packages now: where Python may not write bytecode, every command would compile them again.
    """
    pip, uv = [PYTHON, "-m", "pip", "--quiet", "--disable-pip-version-check"], [PYTHON, "-m", "uv", "--quiet", "pip"]
    packages = ["install", "--require-hashes", "--requirement", str(LOCK_FILE)]
    locked_uv = re.search(r"^uv==.*(\n .*)+", LOCK_FILE.read_text(), re.MULTILINE)
    has_uv = run(*pip, "install", "--require-hashes", "--requirement", "/dev/stdin", text=locked_uv[0])
    if not (has_uv and run(*uv, *packages, "--compile-bytecode", "--python", PYTHON, is_silent=True)):
        print("uv cannot install here; pip takes a minute or two", file=sys.stderr)
        if not run(*pip, *packages):
            sys.exit("the installation failed; pip's messages are above")
    if not run(*pip, "install", "--no-deps", "--no-build-isolation", "--editable", str(ROOT)):
        sys.exit("the installation failed; pip's messages are above")


def run(*command: str, text: str = "", is_silent: bool = False) -> bool:
    """Run a command with `text` as its input; return whether it succeeded. is_silent: show no errors."""
    errors = subprocess.DEVNULL if is_silent else None
    return subprocess.run(command, input=text, text=True, stderr=errors, check=False).returncode == 0
