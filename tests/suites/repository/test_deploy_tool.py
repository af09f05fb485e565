"""`tools/dev stress deploy` runs only before a release. These tests keep it working in between."""

import re
import subprocess
import sys

import pytest

from tools.checkout import ROOT
from tools.stress.deploy import deploy
from tools.stress.deploy.guide import Guide

TOOL = ROOT / "tools/stress/deploy"


@pytest.mark.parametrize("platform", deploy.PLATFORMS)
def test_guide_has_the_commands_that_the_checks_run(platform):
    guide = Guide(ROOT, f"{platform}.md")
    source = "".join(file.read_text() for file in (TOOL / platform).glob("*.py"))
    lookups = re.findall(r"""guide\.(block|inline|command|has)\(["'](.+?)["']\)""", source)
    assert lookups
    for method, words in lookups:
        assert getattr(guide, method)(words), words


def test_a_host_is_not_set_up_outside_new_namespaces(tmp_path):
    command = ["/bin/bash", TOOL / "host.sh"]
    done = subprocess.run(command, cwd=tmp_path, env={"PATH": str(tmp_path)}, capture_output=True, check=False)
    assert (done.returncode, done.stderr) == (2, b"not in new namespaces\n")


def test_missing_programs_are_named_before_anything_is_built(tmp_path):
    command = [sys.executable, "-m", deploy.__name__, "kubernetes:drain"]
    environment = {"PATH": str(tmp_path), "HOME": str(tmp_path)}
    done = subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 1
    assert done.stderr.startswith("for the checks of kubernetes, install mmdebstrap")
    assert not list(tmp_path.iterdir())
