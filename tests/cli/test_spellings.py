"""A choice may be spelled as S3 does, or arrive as the boolean that YAML makes of `on` and `off`."""

from pathlib import Path

import pytest

from dynafs.cli.spec.reading import SpecFile
from dynafs.config.loading import draft_settings
from dynafs.config.overrides import from_assignments
from dynafs.config.problems import Problems

pytestmark = pytest.mark.everyday


def read(line):
    return SpecFile("spec", line, Path())


@pytest.mark.parametrize(("setting", "given", "meant"), [
    ("buckets.a.versioning", '"Enabled"', '"enabled"'),
    ("buckets.a.versioning", '"Suspended"', '"suspended"'),
    ("buckets.a.versioning", "false", '"off"'),
    ("buckets.a.versioning", "true", '"enabled"'),
    ("buckets.a.file_acls", "true", '"on"'),
    ("buckets.a.file_acls", "false", '"off"'),
    ("buckets.a.encryption", "false", '""'),
    ("buckets.a.trash_keep", '"Off"', '"off"'),
    ("buckets.a.default_retention", '{mode = "COMPLIANCE", days = 1}', '{mode = "compliance", days = 1}'),
    ("keys.app.grants", '{Photos = ["Read"]}', '{Photos = ["read"]}'),
    ("cluster.encryption", "true", '"on"'),
])  # fmt: skip
def test_a_spec_takes_other_spellings_of_a_choice(setting, given, meant):
    found, expected = (read(f"{setting} = {value}") for value in (given, meant))
    assert (found.problems, expected.problems, found.spec) == ([], [], expected.spec)


@pytest.mark.parametrize(
    "line", ['buckets.a.versioning = "Enable"', "cluster.encryption = false", "keys.app.username = false"]
)
def test_what_names_no_choice_is_refused(line):
    assert len(read(line).problems) == 1


def test_free_text_keeps_its_spelling():
    spec = read('keys.app.username = "False"\nbuckets.a.tags = {versioning = "Enabled"}').spec
    assert (spec.access_keys["app"].username, spec.buckets["a"].tags) == ("False", {"versioning": "Enabled"})


def test_a_setting_takes_off_as_the_chart_passes_it():
    tables = from_assignments(["storage.compression=false"], Problems())
    assert draft_settings(tables).storage.compression == "off"
