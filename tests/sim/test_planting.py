"""Planted bugs exist in the source tree only."""

import subprocess
import sys
from pathlib import Path

import pytest
import typer

import dynafs
from dynafs.sim.__main__ import _list_names, _record
from dynafs.sim.planting import load_plants
from dynafs.sim.sweep import Workload
from tests.sim.mutants import finds, planted

#: Runs the simulator's command with this path as the only place of dynafs.
INSTALLED = """
import runpy, sys
root, package, *arguments = sys.argv[1:]
sys.path = [package, *(path for path in sys.path if path != root)]
sys.argv = ["dynafs.sim", *arguments]
runpy.run_module("dynafs.sim", run_name="__main__")
"""


def test_list_describes_every_plant(capsys) -> None:
    """One line each."""
    _list_names()
    listed = capsys.readouterr().out.partition("plants:\n")[2].splitlines()
    assert [line.split()[0] for line in listed] == list(load_plants())
    assert all(len(line.split()) > 2 for line in listed)


@pytest.mark.parametrize("is_renewed", [False, True])
def test_run_that_fails_without_the_bug_is_not_recorded(is_renewed, tmp_path, monkeypatch, capsys) -> None:
    """A second plant stands for a fault in the code, which must not pass for a find of the first."""
    bug, fault = "vote-forgotten", "key-ranges-overlap"
    scenario = finds.recorded()[fault].scenario
    monkeypatch.setattr(finds, "PATH", tmp_path / "finds.toml")
    monkeypatch.setattr("dynafs.sim.__main__.load_plants", lambda: [bug])
    finds.PATH.write_text(text := f'{bug} = {{ scenario = "{scenario}", seed = 0, checker = "scenario" }}')
    with planted(fault), pytest.raises(typer.Exit):
        _record(None if is_renewed else bug, None, Workload.FILES)
    assert f"--scenario {scenario} --seed 0` fails without the bug" in " ".join(capsys.readouterr().out.split())
    assert finds.PATH.read_text() == text

    _record(fault, scenario, Workload.FILES)
    assert finds.recorded()[fault].checker == "scenario"


@pytest.mark.parametrize(
    ("arguments", "code", "stream"),
    [(["--plant", "read-without-repair", "--seed", "1"], 2, "stderr"), (["--list"], 0, "stdout")],
)
def test_installed_package_names_what_is_missing(tmp_path: Path, arguments: list[str], code: int, stream: str) -> None:
    """Without the source tree --plant is rejected, and --list still shows the scenarios."""
    root = Path(dynafs.__file__).parents[1]
    (tmp_path / "dynafs").symlink_to(root / "dynafs")
    command = [sys.executable, "-P", "-c", INSTALLED, str(root), str(tmp_path), *arguments]
    done = subprocess.run(command, capture_output=True, text=True, check=False, cwd=tmp_path)
    assert done.returncode == code, done.stderr
    assert "not part of the installed package" in getattr(done, stream)
    assert ("lost-disk" in done.stdout) == (arguments == ["--list"])
