"""--url, --token and --json before and after the name of a command; completion by the shell."""

import json
import os
import subprocess
import sys

import pytest
import typer
from typer.testing import CliRunner

from dynafs.cli.main import app

URL, OTHER = "http://127.0.0.1:1", "http://127.0.0.1:2"


@pytest.mark.parametrize(
    "arguments",
    [
        ["jobs", "--url", URL, "--json"], ["--url", URL, "--json", "jobs"], ["--json", "ring", "--url", URL, "status"],
        ["--url", OTHER, "ring", "--json", "status", "--url", URL],
        ["ring", "--url", URL, "stage", "--json", "leave", "n1"],
    ],
    ids=" ".join,
)  # fmt: skip
def test_shared_options_stand_anywhere(arguments: list[str]) -> None:
    """The last one counts, and any of them replaces the environment."""
    result = CliRunner().invoke(app, arguments, env={"DYNAFS_URL": OTHER})
    assert (result.exit_code, json.loads(result.stdout)["error"]["code"]) == (2, "server_unreachable")
    assert f"no response from {URL}:" in result.stderr


def test_environment_chooses_the_node() -> None:
    """Without --url."""
    assert f"no response from {OTHER}:" in CliRunner().invoke(app, ["jobs"], env={"DYNAFS_URL": OTHER}).stderr


def test_commands_without_a_shared_option_reject_it() -> None:
    """Before their name, too."""
    result = CliRunner().invoke(app, ["--json", "serve", "--config", "x"])
    assert (result.exit_code, "serve has no option --json" in result.stderr) == (2, True)


def test_shells_complete_commands_and_actions() -> None:
    """As the script of --show-completion asks for it."""
    script = "import sys; sys.argv = ['dynafs']; from dynafs.__main__ import run; run()"
    for words, wanted in (("dynafs ring st", ["stage", "status"]), ("dynafs scrub pa", ["pause"])):
        asked = {"_DYNAFS_COMPLETE": "complete_bash", "COMP_WORDS": words, "COMP_CWORD": "2"}
        command = [sys.executable, "-c", script]
        found = subprocess.run(command, env={**os.environ, **asked}, capture_output=True, text=True, check=True)
        assert found.stdout.split() == wanted


def test_most_commands_load_no_node() -> None:
    """Its code takes longer to load than most requests take."""
    script = "import sys, dynafs.cli.main; print([*{'dynafs.launch', 'dynafs.http'} & sys.modules.keys()])"
    found = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True)
    assert found.stdout.strip() == "[]"


@pytest.mark.parametrize(
    ("name", "variables", "is_warned"),
    [("lost+found", {}, True), ("index", {}, False), ("lost+found", {"DYNAFS_URL": URL}, False)],
)
def test_an_empty_data_directory_is_named(tmp_path, name, variables, is_warned) -> None:
    """The command ends at its own check, before it would send anything to the default URL."""
    (tmp_path / name).mkdir()
    environment = {"DYNAFS_DATA": str(tmp_path), "DYNAFS_URL": None, "DYNAFS_TOKEN": None, "COLUMNS": "400"}
    result = CliRunner().invoke(app, ["join-token", "--expires", "30d"], env=environment | variables)
    assert ("at most 7d" in result.stderr, f"{tmp_path}, which is empty" in result.stderr) == (True, is_warned)


def test_data_is_accepted_wherever_url_is() -> None:
    commands = [typer.main.get_command(app)]
    for command in commands:
        commands += getattr(command, "commands", {}).values()
        flags = [flag for parameter in command.params for flag in parameter.opts]
        assert "--url" not in flags or flags.count("--data") == 1, command.name


@pytest.mark.parametrize("line", ["status --data {}", "ring --data {} status", "--data other ring plan --data {}"])
def test_data_chooses_the_node_from_any_position(line: str, tmp_path) -> None:
    """No node has run in the directory, so the error names it."""
    result = CliRunner().invoke(app, line.format(tmp_path).split(), env={"DYNAFS_URL": OTHER})
    assert (result.exit_code, str(tmp_path) in result.stderr) == (2, True), result.stderr
