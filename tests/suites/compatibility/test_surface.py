"""The names that the last release offers to programs still exist."""

import os
import re
import subprocess
import sys

import pytest

from dynafs.client.operating import OperatorCalls
from tests.support.releases import RELEASES, release
from tools.reference import surface as script
from tools.reference.surface import lost, surface

#: Patterns of what was removed on purpose since the last release. Each needs its upgrade step in the changelog.
REMOVED = (
    r"^setting peers\.allow_wire_version_3$",
    # Only a node knows the rules by which a key's policy is read.
    r"^python dynafs\.api\.policy_problems\.problems_of\(key_names=\)$",
    # Results were mappings, too.
    r"^python dynafs\.api\.result\.| is a Result(WithKeys)?$",
    # Responses were narrowed for older clients. The headers are now ignored.
    r"^python dynafs\.api\.older_clients\.",
    r"header X-Dynafs-(Spec-)?Format$",
    r"^json (Bucket|Key|Session)\.(full_\w+|lifecycle_with_filters)$",
    # The fields after those have moved up. Their names are still checked as JSON.
    r"^python dynafs\.api\.(buckets\.Bucket|keys\.Key|keys\.Session)\((8|9|\d\d): ",
)


@pytest.fixture(scope="module")
def promised(tmp_path_factory) -> list[str]:
    source = release(RELEASES[-1], tmp_path_factory.mktemp("surface"))
    environment = {**os.environ, "PYTHONPATH": str(source)}
    entries = subprocess.check_output([sys.executable, "-P", script.__file__], env=environment, text=True).splitlines()
    assert {one.split()[0] for one in entries} >= {"python", "command", "route", "json", "s3", "setting", "metric"}
    return entries


def unexplained(entries: list[str]) -> list[str]:
    return [one for one in entries if not any(re.search(pattern, one) for pattern in REMOVED)]


def test_only_the_listed_names_are_gone(promised) -> None:
    gone = lost(promised, surface())
    assert unexplained(gone) == []
    assert [pattern for pattern in REMOVED if not any(re.search(pattern, one) for one in gone)] == []


def test_a_removal_and_a_new_requirement_are_noticed_but_a_new_default_is_not(promised, monkeypatch) -> None:
    monkeypatch.delattr(OperatorCalls, "hints")
    monkeypatch.setattr(OperatorCalls.start_census, "__kwdefaults__", None)
    monkeypatch.setattr(OperatorCalls.job, "__defaults__", ("scrub", ""))
    names = {entry.split()[1].rpartition(".")[2] for entry in unexplained(lost(promised, surface()))}
    assert names == {"hints", "start_census"}
