"""`tools/dev test`: a failure stands, and its seed repeats it."""

import re
import shlex
from pathlib import Path

from tools.checks import ROOT, run_tests

FAILS_ONCE = """
from pathlib import Path
from hypothesis import given, settings, strategies

def test_fails_once(rng):
    drawn = [rng.random()]
    settings(max_examples=5)(given(strategies.integers())(lambda number: drawn.append(number)))()
    log = Path(__file__).with_name("drawn")
    has_run = log.exists()
    with log.open("a") as file:
        print(drawn, file=file)
    assert has_run
"""


def test_failure_stands_and_its_seed_can_be_passed_back(tmp_path: Path, capfd, monkeypatch) -> None:
    (tmp_path / "test_sample.py").write_text(FAILS_ONCE)
    options = ["-c", f"{ROOT}/pyproject.toml", "-p", "tests.conftest", "-o", f"cache_dir={tmp_path}/cache"]
    monkeypatch.setenv("PYTEST_ADDOPTS", shlex.join(options))
    arguments = (str(tmp_path / "test_sample.py"), "--numprocesses=0")
    assert run_tests(*arguments) == 1
    seed = re.search(r"to repeat this run, add (\S+)", capfd.readouterr().out)[1]
    assert run_tests(*arguments, seed) == 0
    first, second = (tmp_path / "drawn").read_text().splitlines()
    assert first == second
