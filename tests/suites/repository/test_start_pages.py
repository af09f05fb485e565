"""The pages with which a user starts work when their commands are typed into a shell."""

import re
import shutil
import subprocess
import sys
import sysconfig
from pathlib import Path
from urllib.parse import quote

import pytest

from tools.checkout import ROOT
from tools.stress.setup.hosts import ISOLATED

SYSTEM_PATH = "/usr/sbin:/usr/bin:/sbin:/bin"
#: What a reader does besides typing: opens a terminal for a node, and sees it arrive before adding it.
READER = """
ip link set lo up
export DYNAFS_STORAGE_SOFT_MARK=1 DYNAFS_STORAGE_HARD_MARK=1 DYNAFS_STORAGE_RESERVE_MARK=1
in_new_terminal() {
    local - log=$(mktemp -p ~); set +x
    "$@" > "$log" 2>&1 &
    until grep -q node.login "$log"; do kill -0 $! || { cat "$log"; return 1; }; sleep 0.05; done
}
once_seen() {
    until dynafs ring status | grep "^${*: -1} waits"; do sleep 0.05; done
    "$@"
}
"""


def commands(page: str, *headings: str) -> str:
    """Return the indented command lines of these sections, in this order, or else of the whole page."""
    text = (ROOT / "dynafs/docs" / page).read_text()
    # Output can be indented too.
    text = re.sub(r"^```text\n.*?^```\n", "", text, flags=re.MULTILINE | re.DOTALL)
    sections = [text.split(f"# {heading}\n")[1].partition("\n#")[0] for heading in headings] or [text]
    return "".join(re.findall(r"^    (.+\n)", "".join(sections), re.MULTILINE))


def run(shell: list[str], script: str, folder: Path, **variables: object) -> str:
    """Return the output of a script in which every command, and every part of a pipe, must succeed."""
    # `set -e` overlooks a failure to the left of `&&`.
    script = re.sub(r"^(.* && .*)$", r"\1 || exit", script, flags=re.MULTILINE)
    done = subprocess.run(
        [*shell, "-exo", "pipefail", "-c", script],
        cwd=folder,
        env={name: str(one) for name, one in variables.items()},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=500,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def follow(script: str, home: Path, *programs: str) -> str:
    """Run the script in a network of its own, where the ports of the page are free. Its nodes end with it."""
    found = [shutil.which(name) for name in ("ip", "curl", *programs)]
    if not all(found) or subprocess.run([*ISOLATED, "true"], check=False).returncode:
        pytest.skip(f"needs {', '.join(('ip', 'curl', *programs))} and network namespaces")
    script = re.sub(r"^(?=dynafs serve [^&\n]*$)", "in_new_terminal ", script, flags=re.MULTILINE)
    script = re.sub(r"^(?=dynafs ring stage join )", "once_seen ", script, flags=re.MULTILINE)
    path = ":".join([*(str(Path(one).parent) for one in (sys.executable, *found)), SYSTEM_PATH])
    return run([*ISOLATED, "bash"], READER + script, home, HOME=home, PATH=path)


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
    start_nodes = commands("tutorial.md", "7. Grow one node to three").partition("dynafs put")[0]
    script = start_nodes + commands("operating/cluster.md", "Keep three replicas")
    assert "3 of 3" in follow(script, tmp_path)


def test_tutorial_shows_a_hinted_handoff_a_read_repair_and_growth(tmp_path):
    output = follow(commands("tutorial.md"), tmp_path)
    down = re.search(r"^(n\d) does not respond", output, re.MULTILINE)[1]
    steps = (
        "^equal$",
        "consistency=available",
        "read_quorum_lost",
        rf"^n\d +{down} +1 ",
        "^no node stores hints for others$",
        rf"^{down} +owner +yes +current ",
        "^equal$",
        r"chunk\.quarantined",
        r"chunk\.repaired",
        r"^record +(\w current +){2}\w current",
    )
    assert re.search(".*".join(steps), output, re.MULTILINE | re.DOTALL), output
