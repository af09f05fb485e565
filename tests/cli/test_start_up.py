"""What a command loads before it works, and the help that comes from the same table."""

import asyncio
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
import typer
from typer.testing import CliRunner

from dynafs.cli.main import app
from dynafs.cli.plain_values import build_runtime_param
from tests.support.local_cluster import shares_cluster

SCRIPT = """
import atexit, gc, sys
atexit.register(lambda: print("\\n", gc.isenabled(), *sys.modules))
from dynafs.__main__ import run
run()
"""
OF_NODES = {
    "dynafs.launch.node", "dynafs.http", "dynafs.local.storage", "dynafs.core.wire.messages",
    "dynafs.local.observe", "cryptography",
    "rocksdict", "structlog", "prometheus_client", "kinship", "uvloop", "aiohttp.web",
}  # fmt: skip
OF_OTHER_COMMANDS = {"dynafs.cli.nodes", "dynafs.cli.spec", "dynafs.cli.policies", "dynafs.mirror", "botocore"}
#: What everyday commands do without, unless they write to a terminal.
SLOW = {"pydantic", "rich", "dynafs.client.operating", "dynafs.config.sections", "dynafs.core.access.policy"}
#: Each takes about a thousandth of a start. Raise this only for a module that everyday commands need.
OWN_MODULES_MAX = 165


def loaded_by(*arguments, **variables):
    environment = {name: value for name, value in os.environ.items() if name != "FORCE_COLOR"} | variables
    command = [sys.executable, "-c", SCRIPT, *arguments]
    found = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    collects_garbage, *modules = found.stdout.splitlines()[-1].split()
    assert collects_garbage == "True"
    return set(modules), found


@pytest.mark.parametrize("argument", ["--version", "--help", "lss"])
def test_version_help_and_typos_load_no_command(argument):
    modules, _ = loaded_by(argument)
    assert not modules & {*OF_NODES, *OF_OTHER_COMMANDS, *SLOW, "dynafs.cli.files", "dynafs.client", "asyncio"}


@shares_cluster
async def test_everyday_commands_load_only_what_they_use(cluster, tmp_path):
    (tmp_path / "a").write_text("a")
    for arguments in (
        ("put", tmp_path / "a", "start/b"),
        ("get", "start/b", tmp_path / "b"),
        ("sync", tmp_path, "dynafs://start/folder"),
        ("ls", "-r", "start"),
        ("rm", "-r", "--yes", "start/folder"),
    ):
        variables = {"DYNAFS_URL": cluster.url(), "XDG_CACHE_HOME": f"{tmp_path}.cache"}
        modules, found = await asyncio.to_thread(loaded_by, *arguments, **variables)
        assert found.returncode == 0, found.stderr
        assert not modules & {*OF_NODES, *OF_OTHER_COMMANDS, *SLOW}, arguments
        assert sum(name.startswith("dynafs") for name in modules) <= OWN_MODULES_MAX, arguments


def parameters_below(command):
    yield from command.params
    for below in getattr(command, "commands", {}).values():
        yield from parameters_below(below)


def converted(conversion, parameter, value):
    try:
        return repr(conversion.coerce(value, param=parameter, ctx=None))
    except typer.BadParameter as error:
        return error.message


def test_arguments_get_the_values_and_errors_that_typer_gives_them():
    for parameter in parameters_below(typer.main.get_command(app)):
        conversions = parameter.get_runtime_param(), build_runtime_param(parameter.type_descriptor)
        texts = ["", " a ", "s3://a/b", "7", "-1", "2h", "1GiB", "~/h\xf6\udce9"]
        given = [(), *(("a", text) for text in texts)] if parameter.type_descriptor.is_variadic else texts
        for value in (parameter.default, *given):
            ours, theirs = (converted(one, parameter, value) for one in conversions)
            assert ours == theirs, (parameter.name, value)


@pytest.mark.parametrize("name", ["dynafs.client", "dynafs.config", "dynafs.core.access"])
def test_packages_that_load_late_have_all_their_names(name):
    check = f"import {name} as found; assert {{*found.__all__}} <= {{*dir(found)}}; from {name} import *; found.nothing"
    errors = subprocess.run([sys.executable, "-c", check], capture_output=True, text=True, check=False).stderr
    assert f"AttributeError: module '{name}' has no attribute 'nothing'" in errors


def test_typo_gets_a_suggestion():
    assert "Did you mean 'restore'" in CliRunner().invoke(app, ["restor"]).stderr


def test_help_lists_the_everyday_commands_and_one_for_each_question():
    text = CliRunner().invoke(app, ["--help"]).stdout
    listed = set(re.findall(r"^  ([a-z]\S+)  ", text, re.MULTILINE))
    assert len(listed) == 30
    assert {"status", "du", "space", "explain", "scrub", "hints", "quorum", "audit"} <= listed
    assert not {"census", "lost", "quota", "stat", "jobs"} & listed
    assert f"`dynafs --help-all` lists {len(typer.main.get_command(app).commands) - 30} more" in text


@pytest.mark.parametrize(
    ("recommended", "others"),
    [
        ("status", ["ring status", "ring check", "census", "lost"]),
        ("du", ["ls", "quota", "ring status"]),
        ("explain", ["stat", "ring locate"]),
        ("scrub start", ["jobs", "census"]),
    ],
)
def test_overlapping_commands_name_the_recommended_one(recommended, others):
    for other in others:
        text = CliRunner().invoke(app, [*other.split(), "--help"]).stdout
        assert f"`dynafs {recommended}`" in " ".join(text.split()), other


def test_credentials_without_a_directory_say_what_to_type():
    found = CliRunner().invoke(app, ["credentials"], env={"DYNAFS_DATA": None})
    assert (found.exit_code, "dynafs credentials --data ~/dynafs-data" in " ".join(found.stderr.split())) == (2, True)


def test_credentials_name_the_way_into_a_node_that_runs_with_a_settings_file(tmp_path):
    advice = " ".join(CliRunner().invoke(app, ["credentials", "--data", str(tmp_path)]).stderr.split())
    assert "http.token" in advice
    assert "`dynafs key create`" in advice


def test_help_all_lists_every_command_under_a_task():
    text = CliRunner().invoke(app, ["--help-all"]).stdout
    tasks = text[text.index("\nFirst steps:\n") : text.index("The manual: ")]
    assert re.findall(r"^  (\S+)", tasks, re.MULTILINE) == list(typer.main.get_command(app).commands)
    assert "\nBuckets:\n  mb " in tasks


@pytest.mark.parametrize("words", ["", "minio", "minio server", "minio import"])
def test_help_says_where_the_manual_is(words):
    text = CliRunner().invoke(app, [*words.split(), "--help"]).stdout
    assert "from-minio.md" in Path(text.partition("The manual: ")[2].strip()).read_text()


def test_help_begins_with_what_is_needed_first():
    def listed(*words):
        text = CliRunner().invoke(app, [*words, "--help"]).stdout
        return re.findall(r"^  ([a-z]\S+)  ", text, re.MULTILINE)

    assert listed()[:3] == ["serve", "credentials", "status"]
    assert listed("ring")[:3] == ["stage", "plan", "commit"]


def groups(command, words=()):
    if hasattr(command, "commands"):
        yield words
        for name, below in command.commands.items():
            yield from groups(below, (*words, name))


def test_no_help_cuts_a_description_off():
    for words in groups(typer.main.get_command(app)):
        _, _, rest = CliRunner().invoke(app, [*words, "--help"]).stdout.partition("Options:")
        assert rest
        assert not re.search(r"\.\.\.$", rest, re.MULTILINE), words
