"""The README's quick start works when it is pasted into a shell."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tools.faults.setup.hosts import ISOLATED


def test_quick_start_stores_files_and_reads_them_back(pytestconfig, tmp_path):
    """In a network of its own, because the ports are fixed. dynafs and aws are installed already."""
    aws = shutil.which("aws")
    if not aws or not shutil.which("ip") or subprocess.run([*ISOLATED, "true"], check=False).returncode:
        pytest.skip("needs aws, ip and network namespaces")
    section = (pytestconfig.rootpath / "README.md").read_text().partition("## Quick start")[2].partition("\n## ")[0]
    installation, *lines = re.findall(r"^    .+\n", section, re.MULTILINE)
    assert "pip install" in installation
    script = "ip link set lo up\n" + "".join(lines).replace("/tmp/", "~/") + "kill $! && wait $!"
    path = f"{Path(sys.executable).parent}:{Path(aws).parent}:/usr/sbin:/usr/bin:/sbin:/bin"
    done = subprocess.run(
        [*ISOLATED, "bash", "-ec", script],
        cwd=pytestconfig.rootpath,
        env={"HOME": str(tmp_path), "PATH": path},
        capture_output=True,
        text=True,
        timeout=180,
        check=False,
    )
    assert (done.returncode, re.findall("equal$", done.stdout, re.MULTILINE)) == (0, ["equal", "equal"]), done
