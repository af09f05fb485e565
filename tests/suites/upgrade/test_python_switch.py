"""The upgrade notes switch the Python of a node's environment while the node runs."""

import re
import shutil
import subprocess
import sys

import pytest

from tools.reference.pages import ROOT


@pytest.mark.parametrize("name", ["python3", "python3.11"])
def test_node_restarts_by_the_name_that_it_was_started_with(tmp_path, name):
    """`python3.11 -m venv` makes commands run `bin/python3.11`, and a node restarts with the same path."""
    programs, environment = tmp_path / "programs", tmp_path / "dynafs"
    programs.mkdir()
    (programs / "python3.14").symlink_to(sys._base_executable)
    (environment / "bin").mkdir(parents=True)
    for link in ("python", "python3", "python3.11"):
        (environment / "bin" / link).symlink_to(shutil.which("false") if link == name else name)
    notes = (ROOT / "dynafs/docs/reference/upgrade-notes.md").read_text()
    recipe = "\n".join(line for line in notes.splitlines() if line.startswith("    ") and "/opt/dynafs" in line)
    script = re.sub(r" && /opt/dynafs/bin/pip .*", "", recipe).replace("-m venv", "-m venv --without-pip")
    variables = {"PATH": f"{programs}:/usr/bin:/bin"}
    subprocess.run(["sh", "-ec", script.replace("/opt/dynafs", str(environment))], env=variables, check=True)
    started = subprocess.check_output([environment / "bin" / name, "-c", "import sys; print(sys.prefix)"], text=True)
    assert started.strip() == str(environment)
