"""Some scripts of `tools/dev stress minio --admin`, and the comparison itself."""

import re

import pytest

from tests.support.minio_volumes import minio_program
from tools.bench.programs import installed_program
from tools.checkout import ROOT
from tools.stress.migration.admin.differences import INTENDED, problems_in
from tools.stress.migration.admin.drawn import drawn_script
from tools.stress.migration.admin.player import Seen
from tools.stress.migration.admin.runner import problems_of
from tools.stress.migration.admin.script import Line, fixed_scripts, read_script

SCRIPTS = {
    **{name: read_script(fixed_scripts()[name]) for name in ("helm", "disabled", "intended")},
    **{f"seed-{seed}": drawn_script(seed) for seed in range(3)},
}


@pytest.mark.parametrize("name", SCRIPTS)
def test_script_has_minios_results(name, tmp_path):
    minio_program()
    if not installed_program("mc"):
        pytest.skip("mc is not installed; see testing.md")
    assert problems_of(SCRIPTS[name], tmp_path) == []


def test_manual_lists_exactly_the_differences_that_scripts_show():
    page = (ROOT / "dynafs/docs/reference/minio.md").read_text()
    section = page.partition("### Where the admin API differs")[2].partition("\n#")[0]
    listed = set(re.findall(r"^\| (\w.*?) \|", section, re.MULTILINE)) - {"Case"}
    shown = {line.difference for path in fixed_scripts().values() for line in read_script(path).lines} - {""}
    assert listed == shown == set(INTENDED)


@pytest.mark.parametrize(
    ("difference", "theirs", "ours", "is_problem"),
    [
        ("", Seen(0, ["a"], "one text"), Seen(0, ["a"], "another"), False),
        ("", Seen(0, ["a"]), Seen(0, ["b"]), True),
        ("", Seen(0, []), Seen(1, []), True),
        ("Restricted accounts", Seen(0, []), Seen(1, []), False),
        ("Restricted accounts", Seen(1, []), Seen(0, []), True),
        ("Restricted accounts", Seen(0, []), Seen(0, []), True),
        ("Listings", Seen(0, ["a"]), Seen(0, []), False),
        ("Listings", Seen(0, ["a"]), Seen(1, []), True),
        ("Ended sessions", Seen(0, frozenset("ab")), Seen(0, frozenset("a")), False),
        ("Ended sessions", Seen(0, frozenset("ab")), Seen(0, frozenset("c")), True),
    ],
)
def test_only_an_intended_difference_in_its_direction_passes(difference, theirs, ours, is_problem):
    assert bool(list(problems_in([(Line("probe ann", difference), [theirs], [ours])]))) == is_problem
