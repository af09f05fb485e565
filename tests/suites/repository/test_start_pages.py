"""The pages with which a user starts work when their commands are typed into a shell."""

import re
import sys
import sysconfig
from pathlib import Path
from urllib.parse import quote

import pytest

from tests.support.repository.shell_scripts import SYSTEM_PATH, follow, run
from tools.checkout import ROOT

THREE_NODES = """
dynafs serve --data a --name a > a.log 2>&1 & a=$!
up() { curl -fs --retry 60 --retry-delay 1 --retry-all-errors "http://127.0.0.1:$1"; }
up 8080/readyz
eval "$(dynafs credentials --data a)"
dynafs serve --data b --name b --port-offset 1 --join "$(dynafs join-token)" > b.log 2>&1 & b=$!
dynafs serve --data c --name c --port-offset 2 --join "$(dynafs join-token)" > c.log 2>&1 & c=$!
up 8081/healthz && up 8082/healthz
"""


def commands(page: str, *headings: str) -> str:
    """Return the indented command lines of these sections, in this order, or else of the whole page."""
    text = (ROOT / "dynafs/docs" / page).read_text()
    # Output can be indented too.
    text = re.sub(r"^```text\n.*?^```\n", "", text, flags=re.MULTILINE | re.DOTALL)
    sections = [text.split(f"# {heading}\n")[1].partition("\n#")[0] for heading in headings] or [text]
    return "".join(re.findall(r"^    (.+\n)", "".join(sections), re.MULTILINE))


def test_install_gives_a_command_from_a_clone_a_git_url_and_a_wheel(tmp_path):
    """Offline: the dependencies are those of this environment."""
    if not (ROOT / ".git").exists():
        pytest.skip("needs a clone")
    dependencies = tmp_path / "dependencies"
    dependencies.mkdir()
    for entry in Path(sysconfig.get_path("purelib")).iterdir():
        if not re.match(r"(dynafs|pip|setuptools)\b", entry.name):
            (dependencies / entry.name).symlink_to(entry)
    check = "(cd ~ && ~/dynafs-env/bin/dynafs --version)\npip uninstall --yes dynafs\n"
    ways = ("Install", "From a git URL", "On other machines")
    output = run(
        ["bash"],
        "".join(commands("install.md", way) + check for way in ways),
        ROOT,
        HOME=tmp_path,
        PATH=f"{Path(sys.executable).parent}:{SYSTEM_PATH}",
        PYTHONPATH=dependencies,
        # Without a host, the URL would need the upgrade of pip.
        REPOSITORY_URL=f"file://localhost{quote(str(ROOT))}",
        # pip stores these values in the options `build_isolation` and `compile`.
        PIP_NO_BUILD_ISOLATION=0,
        PIP_NO_COMPILE=0,
        PIP_NO_INDEX=1,
        PIP_DISABLE_PIP_VERSION_CHECK=1,
    )
    assert output.count("Successfully installed dynafs") == len(ways)


def test_one_node_stores_an_object_and_takes_a_setting(tmp_path):
    script = commands("operating/one-node.md", "Run one node", "Log in", "Settings")
    assert "\nhello\n" in follow(script, tmp_path, "aws")


def test_rehearsal_of_a_cluster_joins_by_tokens_and_keeps_three_replicas(tmp_path):
    script = THREE_NODES + commands("operating/cluster.md", "Keep three replicas")
    assert "3 of 3" in follow(script, tmp_path)


def test_tutorial_shows_a_hinted_handoff_and_a_read_repair(tmp_path):
    output = follow(commands("tutorial.md"), tmp_path)
    down = re.search(r"^(n\d) does not respond", output, re.MULTILINE)[1]
    steps = (
        "^equal$",
        "consistency=available",
        "read_quorum_lost",
        rf"^n\d +{down} +1 ",
        "^no node stores hints for others$",
        rf"^{down} +replica +yes +current ",
        "^equal$",
        r"chunk\.quarantined",
        r"chunk\.repaired",
    )
    assert re.search(".*".join(steps), output, re.MULTILINE | re.DOTALL), output
