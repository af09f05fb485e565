"""`tools/dev lock audit`: look for known vulnerabilities in the exact versions that the lock files install.

    tools/dev lock audit [pip-audit arguments]      exit code 1 when there is one, or a package could not be checked

pip-audit asks PyPI about each of these packages. It runs in an environment of its own, which uv makes and keeps.
Mirrors of PyPI often have the packages, but no vulnerabilities: then the audit fails, rather than finding none.
"""

import subprocess
import sys

from tools.lock import LOCK_FILES, ROOT

PIP_AUDIT = "pip-audit>=2.7,<3"


def main(arguments: list[str]) -> int:
    """Check every lock file; return the highest exit code."""
    worst = 0
    for name in LOCK_FILES:
        print(f"{name}:", flush=True)
        command = [
            sys.executable,
            "-m",
            "uv",
            "tool",
            "run",
            "--from",
            PIP_AUDIT,
            "pip-audit",
            "--requirement",
            name,
            "--require-hashes",
            "--disable-pip",
            "--strict",
            *arguments,
        ]
        worst = max(worst, subprocess.run(command, cwd=ROOT, check=False).returncode)
    if worst:
        print("The audit failed: a package has a known vulnerability, or could not be checked. See above.", flush=True)
    return worst


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
